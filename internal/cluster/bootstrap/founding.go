package bootstrap

import (
	"context"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
)

// listenTime is how long the founder waits for a call of an earlier cluster. It covers two calls, because one may get lost.
const listenTime = 2*callInterval + time.Second

const waitingToFound = "waiting to create the cluster"

// restoreHint tells the operator how to bring back a cluster whose control nodes were all reinstalled.
var restoreHint = "on the machine in cluster.join that made your latest backup: " + hint.AsRoot("stellar cluster restore FILE").Elsewhere().Quoted()

// noteFounder records which machine answers at the founder's entry. A name with several addresses has no founder.
func (a *Applicant) noteFounder(founders []Answer) {
	if len(founders) > 1 {
		a.founderKey.Store(nil)
	} else if len(founders) == 1 && founders[0].Err == nil {
		a.founderKey.Store(&founders[0].Key)
	}
	if isFounder := len(founders) == 1 && a.isOwn(founders[0]); !isFounder {
		a.founderSince = time.Time{}
	} else if a.founderSince.IsZero() {
		a.founderSince = time.Now()
	}
}

// found creates the cluster if this machine is the founder, and no machine has a cluster. Otherwise it returns the reason
// for waiting.
//
// One survey does not prove that no listed machine has a cluster, because its answers come from different moments: a
// machine may answer and then join through another, which loses its disk before it answers. Two surveys in which each
// machine has the same key leave no room for that.
func (a *Applicant) found(ctx context.Context, first []Answer) error {
	hasListened := time.Since(a.founderSince) >= listenTime
	if err := a.refuseFounding(first); err != nil {
		return err
	}
	if !hasListened {
		return api.Errorf(api.CodeNotInitialized, "%s: listening for members of an earlier cluster, for %s", waitingToFound, listenTime)
	}
	second := a.List.survey(ctx)
	if err := a.refuseFounding(second); err != nil {
		return err
	}
	if !slices.EqualFunc(first, second, func(a, b Answer) bool { return a.Key == b.Key }) {
		return api.Errorf(api.CodeNotInitialized, "%s: a listed machine has just restarted", waitingToFound)
	}
	return a.Machine.Found(ctx)
}

// refuseFounding returns an error unless the answers of a survey allow this machine to found the cluster.
func (a *Applicant) refuseFounding(answers []Answer) error {
	if a.Abandoned != "" {
		return waitingFor("waiting for another cluster than the one that this machine has left", a.others(answers))
	}
	if caller := a.earlierMember(answers); caller != (Caller{}) {
		return api.Errorf(api.CodeNotInitialized, "waiting for a restore: node %s of the earlier cluster %.12s looks for its control nodes", caller.Name, caller.Cluster).
			WithHint(restoreHint + "; without a backup, create a new cluster on the founder: " + hint.AsRoot("stellar cluster init").Elsewhere().Quoted())
	}
	if founders := answersOf(a.Founder, answers); len(founders) > 1 {
		return severalFounders(founders)
	}
	if a.founderSince.IsZero() {
		return waitingFor("waiting for a cluster", a.others(answers))
	}
	if obstacles := a.obstacles(answers); len(obstacles) > 0 {
		return waitingFor(waitingToFound, obstacles)
	}
	return nil
}

// lastCaller returns the last member that has called this machine, or the zero value. The call is not forgotten, because
// a member that restarts is silent for a while.
func (a *Applicant) lastCaller() Caller {
	if heard := a.heard.Load(); heard != nil {
		return *heard
	}
	return Caller{}
}

// earlierMember returns a member that has called this machine or a listed one, or the zero value.
func (a *Applicant) earlierMember(answers []Answer) Caller {
	if i := slices.IndexFunc(answers, func(a Answer) bool { return a.Heard.isValid() }); i >= 0 {
		return answers[i].Heard
	}
	return a.lastCaller()
}

func severalFounders(founders []Answer) error {
	addresses := make([]string, len(founders))
	for i, f := range founders {
		addresses[i] = f.Address
	}
	return api.Errorf(api.CodeNotInitialized, "no machine creates the cluster, because cluster.founder %s means %d machines: %s", founders[0].Entry, len(founders), strings.Join(addresses, ", ")).
		WithHint("on every machine, add one of these addresses to cluster.join, set cluster.founder to that address, and restart the agent")
}

// obstacles returns the answers that do not agree to a founding by this machine. Silence is no agreement.
func (a *Applicant) obstacles(answers []Answer) (obstacles []Answer) {
	for _, answer := range a.others(answers) {
		if answer.OtherFounder {
			answer.Err = errOtherFounder
		}
		if answer.Err != nil || isMember(answer) {
			obstacles = append(obstacles, answer)
		}
	}
	return obstacles
}
