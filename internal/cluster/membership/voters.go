package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// Eligible reports whether the leader may give a node a vote by itself.
func (n *Member) Eligible(id ipam.NodeID) (eligible bool) {
	n.Store.View(func(s *ipam.State) { eligible = isEligible(s, id) })
	return eligible
}

func isEligible(s *ipam.State, id ipam.NodeID) bool {
	m, _ := s.Node(id)
	return isControlNode(m) && !m.Draining && !s.Demoted(id)
}

func isControlNode(m ipam.Node) bool { return m.Role == ipam.RoleServer && !m.Removed }

// Demoted reports whether an operator has demoted a node.
func (n *Member) Demoted(id ipam.NodeID) (demoted bool) {
	n.Store.View(func(s *ipam.State) { demoted = s.Demoted(id) })
	return demoted
}

// QuorumOf adds the operator's decisions from this node's replica to a list of Raft's members.
func (n *Member) QuorumOf(peers []api.RaftPeer) (q Quorum) {
	n.Store.View(func(s *ipam.State) {
		q.Target = cmp.Or(s.VoterTarget(), minVoterTarget)
		for _, p := range peers {
			p.Demoted = s.Demoted(ipam.NodeID(p.ID))
			q.Members = append(q.Members, RaftMember{RaftPeer: p, Eligible: isEligible(s, ipam.NodeID(p.ID))})
		}
		for m := range s.Nodes() {
			if isControlNode(m) && !s.Demoted(m.ID) {
				q.controlNodes = append(q.controlNodes, m.ID)
			}
		}
	})
	return q
}

// LeaderQuorum returns the quorum as the leader sees it. known is false if no leader answers within leaderTimeout.
//
// Unlike AskLeader, it also works while this node serves a forwarded request. No loop can result, because a node lists
// its peers for another node without asking a third.
func (n *Member) LeaderQuorum(ctx context.Context) (q Quorum, known bool) {
	stats := n.Store.QuickStats()
	var peers []api.RaftPeer
	switch {
	case stats.State == "leader":
		peers = n.localPeers()
	case stats.Leader != "" && n.Port != nil:
		ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		peers, _ = n.RelayTo(ctx, stats.Leader, stats.LeaderAddress).RaftPeers(ctx) // After an error the list is empty.
	}
	stillLeads := slices.ContainsFunc(peers, func(p api.RaftPeer) bool { return p.ID == string(stats.Leader) && p.State == api.RaftLeader })
	if !stillLeads {
		return Quorum{}, false
	}
	return n.QuorumOf(peers), true
}

// quorumForStatus is LeaderQuorum for frequent callers. It does not ask a leader that is the only voter.
func (n *Member) quorumForStatus(ctx context.Context) (q Quorum, known bool) {
	if stats := n.Store.QuickStats(); stats.Leader != "" && stats.Voters == 1 {
		q = n.QuorumOf(n.localPeers())
		if q.Target == minVoterTarget {
			return q, true
		}
	}
	return n.LeaderQuorum(ctx)
}

// Tolerates returns how many more voters may fail now. It is 0 if no leader answers.
func (n *Member) Tolerates(ctx context.Context) int {
	q, _ := n.quorumForStatus(ctx)
	return q.Count().Tolerates
}

func (n *Member) localPeers() (peers []api.RaftPeer) {
	for _, p := range n.Store.Peers() {
		peers = append(peers, DescribePeer(p))
	}
	return peers
}

// adoptDelay is how long more nodes must vote than the target says, before the leader raises the target. It outlasts a
// removal, which lowers the target just before it takes the vote.
const adoptDelay = 10 * time.Second

// targetAdopter raises the target number of voters where `raft promote` could not: in a cluster that had five or seven
// voters before all its members could store the target.
type targetAdopter struct {
	member *Member
	since  time.Time // when the voters first exceeded the target; zero while they do not
}

// review is called periodically. It blocks for at most recheckInterval.
func (a *targetAdopter) review(ctx context.Context) {
	target, exceeded := a.exceededTarget()
	switch {
	case !exceeded:
		a.since = time.Time{}
	case a.since.IsZero():
		a.since = time.Now()
	case time.Since(a.since) >= adoptDelay:
		ctx, cancel := context.WithTimeout(ctx, recheckInterval)
		defer cancel()
		if _, err := a.member.ProposeOnce(ctx, ipam.SetVoters{Target: target}); err != nil {
			a.member.log.Warn("cannot store the number of voters, will retry", "voters", target, "err", err)
			return
		}
		a.member.log.Info("stored the number of voters", "voters", target)
	}
}

// exceededTarget returns the target that the voters have reached, if this node leads and the stored target is lower.
func (a *targetAdopter) exceededTarget() (target int, exceeded bool) {
	n := a.member
	if stats := n.Store.QuickStats(); stats.State != "leader" || voterTarget(stats.Voters) == minVoterTarget {
		return 0, false
	}
	q := n.QuorumOf(n.localPeers())
	return q.ReachedTarget(), q.ReachedTarget() > q.Target
}
