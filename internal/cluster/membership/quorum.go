package membership

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// The leader maintains an odd number of voters within these bounds; see ipam.SetVoters.
const minVoterTarget, maxVoterTarget = 3, 7

// Quorum is the leader's view of Raft's members, together with the operator's decisions about their votes. Its methods
// are pure.
type Quorum struct {
	Members []RaftMember
	// Target is the number of voters that the leader maintains.
	Target int
	// controlNodes are the cluster's members with the role server that are not demoted. They may be outside Raft.
	controlNodes []ipam.NodeID
}

// RaftMember is one member of a Quorum.
type RaftMember struct {
	api.RaftPeer
	// Eligible is true if the leader may give the member a vote.
	Eligible bool
}

// Answers reports whether the member is in contact with the leader.
func (m RaftMember) Answers() bool { return m.State != "" && m.State != api.RaftSilent }

// Available reports whether the member can help to commit an entry now.
func (m RaftMember) Available() bool {
	return m.Answers() && m.State != api.RaftStalled && m.State != api.RaftDiverged
}

// isSpare reports whether the member would get a vote that became free.
func (m RaftMember) isSpare() bool { return !m.Voter && m.Eligible && m.Available() }

// isDeadVoter reports whether the leader gives the member's vote to the next spare.
func (m RaftMember) isDeadVoter() bool {
	return m.Voter && !m.Answers() && m.LastContact >= raftstore.DefaultConfig().DeadTime
}

// isUnwantedVoter reports whether the member votes although an operator has drained or demoted it.
func (m RaftMember) isUnwantedVoter() bool { return m.Voter && !m.Eligible }

// Member returns the member with the given ID, or the zero value.
func (q Quorum) Member(id ipam.NodeID) RaftMember {
	for _, m := range q.Members {
		if m.ID == string(id) {
			return m
		}
	}
	return RaftMember{}
}

// Leader returns the member that leads, or the zero value.
func (q Quorum) Leader() RaftMember {
	for _, m := range q.Members {
		if m.State == api.RaftLeader {
			return m
		}
	}
	return RaftMember{}
}

// Select returns the members that match.
func (q Quorum) Select(matches func(RaftMember) bool) []RaftMember {
	return slices.DeleteFunc(slices.Clone(q.Members), func(m RaftMember) bool { return !matches(m) })
}

// AvailableVoters counts the voters that can help to commit an entry now.
func (q Quorum) AvailableVoters() int {
	return len(q.Select(func(m RaftMember) bool { return m.Voter && m.Available() }))
}

// Count counts the voters, and the failures that they tolerate now.
func (q Quorum) Count() api.RaftQuorum {
	voters := len(q.Select(func(m RaftMember) bool { return m.Voter }))
	answering := len(q.Select(func(m RaftMember) bool { return m.Voter && m.Answers() }))
	return api.RaftQuorum{Voters: voters, Answering: answering, Tolerates: max(0, q.AvailableVoters()-(voters/2+1))}
}

// WithVote returns the quorum after a member has gained or lost its vote.
func (q Quorum) WithVote(id ipam.NodeID, voter bool) Quorum {
	q.Members = slices.Clone(q.Members)
	for i := range q.Members {
		if q.Members[i].ID == string(id) {
			q.Members[i].Voter = voter
		}
	}
	return q
}

// Without returns the quorum after an operator has demoted or removed a member. The target drops to the next odd number
// if the member has a vote, or if too few control nodes remain.
func (q Quorum) Without(id ipam.NodeID) Quorum {
	q.controlNodes = slices.DeleteFunc(slices.Clone(q.controlNodes), func(other ipam.NodeID) bool { return other == id })
	wanted := q.Target
	if m := q.Member(id); m.Voter && !m.Demoted {
		wanted = max(q.Target, q.chosenVoters()) - 1
	}
	q.Target = voterTarget(min(q.Target, wanted, len(q.controlNodes)))
	q.Members = q.Select(func(m RaftMember) bool { return m.ID != string(id) })
	return q
}

// ReachedTarget returns the highest target that the present voters fill. It exceeds Target after an operator has
// promoted enough nodes.
func (q Quorum) ReachedTarget() int { return voterTarget(q.chosenVoters()) }

// chosenVoters counts the voters, except those whose demotion is under way.
func (q Quorum) chosenVoters() int {
	return len(q.Select(func(m RaftMember) bool { return m.Voter && !m.Demoted }))
}

// voterTarget rounds a number of voters down to a valid target.
func voterTarget(voters int) int {
	if voters%2 == 0 {
		voters--
	}
	return min(max(voters, minVoterTarget), maxVoterTarget)
}

// Settled predicts the quorum after the leader's next automatic promotions and demotions. It follows the rules of
// planVoters in package raftstore, and assumes that no member fails or returns meanwhile.
func (q Quorum) Settled() Quorum {
	for {
		voters, spares, unwanted := q.Count().Voters, q.Select(RaftMember.isSpare), q.Select(RaftMember.isUnwantedVoter)
		yielding := append(q.Select(RaftMember.isDeadVoter), unwanted...)
		even := voters%2 == 0
		fillsEven := even && voters < q.Target && len(spares) > 0
		addsPair := voters+2 <= q.Target && len(spares) >= 2
		switch {
		case even && len(unwanted) > 0:
			q = q.WithVote(ipam.NodeID(unwanted[0].ID), false)
		case fillsEven, addsPair: // The next round completes a pair.
			q = q.WithVote(ipam.NodeID(spares[0].ID), true)
		case len(yielding) > 0 && len(spares) > 0:
			q = q.WithVote(ipam.NodeID(yielding[0].ID), false).WithVote(ipam.NodeID(spares[0].ID), true)
		default:
			return q
		}
	}
}

// IsSettled reports whether the leader has no promotion or demotion left to make.
func (q Quorum) IsSettled() bool { return slices.Equal(q.Members, q.Settled().Members) }
