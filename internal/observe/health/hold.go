package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/internal/service"
)

// longestDeadline is the largest value that the configuration accepts for the hold's deadline.
const longestDeadline = time.Minute

// checkHold adds the status check "hold". It shows whether the agent can delay a container's program until the
// container's network is up, and names the running containers for which the deadline was too short.
func checkHold(p *service.Parts, deadline time.Duration, add addCheck) {
	if p.Hold == nil {
		add(cause.CheckHold, api.OK, "switched off: a program may start before its network is up")
		return
	}
	s := p.Hold.Status()
	if !s.Working {
		add(cause.CheckHold, api.Warn, s.Reason+": a program may start before its network is up")
		return
	}
	late := startedByDeadline(p.Directory.Endpoints(), p.Hold)
	if len(late) == 0 {
		addLateStarts(fmt.Sprintf("%s held so far, %d now", plural.Count(int(s.Holds), "program"), s.Holding), p.Agent.StartedLate(), add)
		return
	}
	problem := fmt.Sprintf("the hold of %s ran out, so these containers started before their network and names were ready: %s", deadline, strings.Join(late, ", "))
	fix := "restart those that have failed"
	if deadline < longestDeadline {
		fix += "; to hold programs longer from now on: " + hint.SetConfig("hold.deadline", "1m").Quoted()
	}
	add(cause.CheckHold, api.Warn, problem, fix)
}

// addLateStarts adds the check "hold" for a working hold. Containers that started without their network are only a note,
// because the hold can lose its race with the runtime on a healthy machine.
func addLateStarts(summary string, late []string, add addCheck) {
	if len(late) == 0 {
		add(cause.CheckHold, api.OK, summary)
		return
	}
	add(cause.CheckHold, api.OK, "these containers started before their network and names were ready: "+strings.Join(late, ", "),
		"restart those that have failed; `stellar events` shows whether they had to wait for an address")
}

// startedByDeadline returns the sorted names of the running containers that are late because their hold has expired.
func startedByDeadline(endpoints []agent.Endpoint, holder *hold.Holder) (names []string) {
	for _, e := range endpoints {
		if e.Grade == agent.GradeLate && holder.HasExpired(hold.Key(e.Key), e.PID) {
			names = append(names, cmp.Or(e.Name, e.Key.ID))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
