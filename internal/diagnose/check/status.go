package check

import (
	"cmp"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

// agent reports an agent that does not answer, and the status checks that are not OK. It must run after the checks of
// the machine, whose findings explain some status checks.
func (j *judgement) agent() {
	if j.f.AgentDown != "" && j.f.Member {
		j.error(cause.AgentDown, j.f.Node, fmt.Sprintf("the agent of this node does not answer: %s; running containers keep their networks, new ones get none", j.f.AgentDown), cause.FixRestart())
	}
	for _, c := range j.f.Status {
		if c.State != api.OK && !j.explainsStatus(c) {
			j.statusCheck(c)
		}
	}
}

// explainsStatus reports whether another finding names the cause of a failed status check.
func (j *judgement) explainsStatus(c api.Check) bool {
	storeFails := slices.ContainsFunc(j.f.Status, func(c api.Check) bool { return c.Name == cause.CheckStore && c.State == api.Err })
	diskStopsStore := storeFails && j.f.Machine.hasBadDisk()
	diverged := slices.ContainsFunc(j.f.Status, func(c api.Check) bool { return c.Name == cause.CheckHistory })
	switch c.Name {
	case cause.CheckStore:
		return diskStopsStore
	case api.CheckLeader: // The fix for a missing leader, a recovery of this node, would do harm in these cases.
		ownDiskStopsRaft := diskStopsStore && j.f.Server
		return ownDiskStopsRaft || j.f.OutOfRaft || diverged
	case cause.Kernel, cause.FastPath: // The probe of the kernel's features may have found the cause.
		return j.has([]string{c.Name}, "")
	}
	return false
}

// statusCheck reports a failed status check as its row in cause.Kinds says. The cases that name a check are the
// exceptions to that rule. The result is false if the check is no finding.
func (j *judgement) statusCheck(c api.Check) (isFinding bool) {
	problem, fix := c.Parts()
	fix = cmp.Or(fix, hint.AgentLog().String())
	switch report := cause.KindOf(c.Name).Report; {
	case c.Name == api.CheckLeader:
		j.error(cause.NoLeader, "raft", c.Reason+": the cluster accepts no changes", j.f.leaderMend())
	case c.Name == cause.Quorum && !j.f.leaderless():
		j.warn(c.Name, "raft", problem, fix)
	case c.Name == cause.CheckAddresses && c.State == api.Err:
		j.error(cause.SubnetFull, j.f.Subnet.String(), problem, fix)
	case report == cause.AsWarning:
		j.warn(c.Name, j.f.Node, problem, fix)
	case report == cause.AsError:
		j.error(c.Name, j.f.Node, problem, fix)
	case report == cause.IfError && c.State == api.Err:
		j.error(c.Name, c.Name, problem, fix)
	default:
		return false
	}
	return true
}

// StatusAdvice returns the notes of the node's discovery sockets, and the note on containers that started without their network.
func (f Facts) StatusAdvice() (advice []string) {
	for _, c := range f.Status {
		namesLateStarts := c.Name == cause.CheckHold && c.Fix != ""
		if c.State == api.OK && (c.Name == cause.Discovery || namesLateStarts) {
			note, fix := c.Parts()
			if fix != "" {
				note += "; " + fix
			}
			advice = append(advice, note)
		}
	}
	return advice
}
