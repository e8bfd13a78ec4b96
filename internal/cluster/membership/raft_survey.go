package membership

import (
	"context"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
)

// SurveyRaft lists Raft's members for an operator. It adds each member's own report to the leader's view, and so works
// without a leader too. It waits at most leaderTimeout for the leader, and as long again for the members. For a
// forwarded request it asks no other node.
func (n *Member) SurveyRaft(ctx context.Context) []api.RaftPeer {
	if _, forwarded := server.Forwarded(ctx); forwarded {
		return n.RaftPeers(ctx)
	}
	q, led := n.LeaderQuorum(ctx)
	if !led {
		q = n.QuorumOf(n.localPeers())
	}
	var peers []api.RaftPeer
	for _, m := range q.Members {
		peers = append(peers, m.RaftPeer)
	}
	return mergeReports(peers, n.askMembers(ctx, peers), led)
}

// askMembers returns the statistics of the members that answer, by their IDs. It skips the members that do not answer
// the leader, so that a dead machine causes no wait.
func (n *Member) askMembers(ctx context.Context, peers []api.RaftPeer) map[string]api.RaftStats {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	own := n.Store.QuickStats()
	var mu sync.Mutex // guards reports
	reports := map[string]api.RaftStats{string(n.id.ID): {
		State: own.State, Term: own.Term, LastIndex: own.LastIndex, CommitIndex: own.CommitIndex, LastContact: own.LastContact,
	}}
	var calls sync.WaitGroup
	for _, p := range peers {
		id := ipam.NodeID(p.ID)
		if id == n.id.ID || p.State == api.RaftSilent || n.Port == nil {
			continue
		}
		calls.Go(func() {
			stats, err := n.RelayTo(ctx, id, p.Address).RaftStats(ctx)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports[p.ID] = stats
		})
	}
	calls.Wait()
	return reports
}

// mergeReports completes peers with the members' own reports. If led is true, peers is the leader's view, which decides
// on state, lag and last contact. Otherwise a member without a report is silent, and the lag counts from the longest log.
func mergeReports(peers []api.RaftPeer, reports map[string]api.RaftStats, led bool) []api.RaftPeer {
	var longestLog uint64
	for _, p := range peers {
		longestLog = max(longestLog, reports[p.ID].LastIndex)
	}
	for i := range peers {
		p := &peers[i]
		report, answered := reports[p.ID]
		if answered {
			p.Term, p.CommitIndex = report.Term, report.CommitIndex
		}
		switch {
		case !led && answered:
			p.State, p.LastContact, p.TrailsLeaderBy = report.State, report.LastContact, int64(longestLog-report.LastIndex)
		case !led:
			p.State, p.LastContact, p.TrailsLeaderBy = api.RaftSilent, -1, -1
		}
	}
	return peers
}
