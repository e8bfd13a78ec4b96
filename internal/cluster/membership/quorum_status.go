package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/ipam"
)

// checkQuorum adds the check "quorum" to `stellar status`. Without a leader it adds nothing, because the check "leader"
// then describes the voters.
func (n *Member) checkQuorum(ctx context.Context, add AddCheck) {
	stats := n.Store.QuickStats()
	if stats.Leader == "" || n.CutOff() != nil {
		return
	}
	q, known := n.quorumForStatus(ctx)
	if !known {
		add(cause.Quorum, api.OK, plural.Count(stats.Voters, "voter")+"; the leader has not said which of them answer")
		return
	}
	state, reason, fix := q.evaluate(n.NameOf)
	add(cause.Quorum, state, reason, fix)
}

// evaluate returns the status check of the quorum. A check in the state OK has a fix only if there are two voters.
func (q Quorum) evaluate(nameOf func(ipam.NodeID) string) (state api.CheckState, reason, fix string) {
	count := q.Count()
	reason = count.String()
	silentVoters := q.Select(func(m RaftMember) bool { return m.Voter && !m.Answers() })
	silentSpares := q.Select(func(m RaftMember) bool { return !m.Voter && m.Eligible && !m.Answers() })
	belowChosenTarget := q.Target > minVoterTarget && count.Voters < q.Target
	stalledVoters := q.Select(func(m RaftMember) bool { return m.Voter && m.State == api.RaftStalled })
	if len(stalledVoters) > 0 {
		reason += "; new entries are not stored on " + namesOf(stalledVoters)
	}
	if len(stalledVoters) > 0 && q.AvailableVoters() <= count.Voters/2 {
		reason += ", so no change is committed"
	}
	switch {
	case len(silentVoters) > 0:
		return api.Warn, reason + "; no answer from " + namesOf(silentVoters), cause.FixPeer(namesOf(silentVoters[:1]))
	case len(stalledVoters) > 0:
		return api.Warn, reason, cause.OnNode(namesOf(stalledVoters[:1]), "stellar check")
	case belowChosenTarget && len(silentSpares) > 0:
		reason += fmt.Sprintf("; %d nodes should vote, but there is no answer from %s", q.Target, namesOf(silentSpares))
		return api.Warn, reason, cause.FixPeer(namesOf(silentSpares[:1]))
	}
	if demoted := q.Select(func(m RaftMember) bool { return m.Demoted }); len(demoted) > 0 {
		reason += "; demoted: " + namesOf(demoted)
	}
	if count.Voters == 2 && q.IsSettled() {
		fix = q.twoVotersFix(nameOf)
	}
	return api.OK, reason, fix
}

// twoVotersFix says how to get three voters, or one. With two, the loss of either stops the cluster.
func (q Quorum) twoVotersFix(nameOf func(ipam.NodeID) string) string {
	onLeader := func(command string) string { return cause.OnNode(q.Leader().Node, command) }
	if demoted := q.Select(func(m RaftMember) bool { return m.Demoted && m.Available() }); len(demoted) > 0 {
		return onLeader("stellar raft promote " + namesOf(demoted[:1]))
	}
	if i := slices.IndexFunc(q.controlNodes, func(id ipam.NodeID) bool { return q.Member(id).ID == "" }); i >= 0 {
		return onLeader("stellar raft promote " + nameOf(q.controlNodes[i]))
	}
	follower := q.Select(func(m RaftMember) bool { return m.Voter && m.State != api.RaftLeader })
	return "add a third control node; to go on with one voter instead, " + onLeader("stellar raft demote "+namesOf(follower))
}

func namesOf(members []RaftMember) string {
	var names []string
	for _, m := range members {
		names = append(names, cmp.Or(m.Node, ipam.NodeID(m.ID).Short()))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
