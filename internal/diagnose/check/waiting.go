package check

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Waiting describes a machine that is in no cluster.
type Waiting struct {
	// Reason says what the machine waits for, and Fix what the operator can do.
	Reason, Fix string
	// Listed are the other machines in cluster.join. Each has only a name and an address.
	Listed []Peer
}

// waiting reports that the machine is in no cluster, and each rule of its firewall that stands between it and a listed
// machine.
func (j *judgement) waiting() {
	w := j.f.Waiting
	if w == nil {
		return
	}
	j.ports(w.Listed)
	for _, listed := range w.Listed {
		rule, isBlocked := j.f.ruleBlockingAgent(listed)
		if isBlocked {
			j.report(rule)
		}
	}
	// A damaged store or a removal has a finding with its own fix.
	isExplained := slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
		return f.Code == cause.CheckStore || f.Code == cause.CheckMembership
	})
	if !isExplained {
		j.error(cause.NoCluster, j.f.Node, w.Reason, w.Fix)
	}
}
