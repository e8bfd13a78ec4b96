package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/api"
	"stellar.io/stellar/raftstore"
)

// raftStates are those of raftstore.Stats.State.
var raftStates = []string{"leader", "follower", "candidate", "shutdown", "stopped", "starting", "joining", "removed", "following"}

// Raft is about the replicated log, and about followers on both sides. tolerates may ask the leader, and must limit its
// own wait.
func Raft(store *raftstore.Store, tolerates func(context.Context) int) prometheus.Collector {
	return collector(func(s scrape) {
		stats := store.Stats()
		raft(s, store, stats)
		s.gauge("stellar_raft_failure_tolerance", "Voters that may still fail before the quorum is lost; 0 while no leader answers.", float64(tolerates(context.Background())))
		if store.Follows() {
			following(s, stats)
		} else {
			followers(s, store, stats)
		}
	})
}

func raft(s scrape, store *raftstore.Store, stats raftstore.Stats) {
	for _, state := range raftStates {
		s.truth("stellar_raft_state", "1 for the present Raft state of this node, 0 for the others.", stats.State == state, "state", state)
	}
	s.truth("stellar_raft_has_leader", "1 while a leader is known.", stats.Leader != "")
	if stats.LastContact >= 0 {
		s.gauge("stellar_raft_leader_last_contact_seconds", "Time since the leader was heard; 0 on the leader; absent if it never was.", stats.LastContact.Seconds())
	}
	s.gauge("stellar_raft_term", "Present Raft term.", float64(stats.Term))
	s.gauge("stellar_raft_last_index", "Index of the last entry in the log.", float64(stats.LastIndex))
	s.gauge("stellar_raft_commit_index", "Index of the last committed entry.", float64(stats.CommitIndex))
	s.gauge("stellar_raft_applied_index", "Index of the last applied entry.", float64(stats.AppliedIndex))
	s.gauge("stellar_raft_snapshot_index", "Index of the last snapshot.", float64(stats.SnapshotIndex))
	if size, err := store.SnapshotSize(); err == nil {
		s.gauge("stellar_raft_snapshot_bytes", "Size of the last snapshot.", float64(size))
	}
	s.gauge("stellar_raft_log_bytes", "Size of the log's file.", float64(stats.LogBytes))
	const peers = "Members of Raft's configuration."
	s.gauge("stellar_raft_peers", peers, float64(stats.Voters), "voter", "true")
	s.gauge("stellar_raft_peers", peers, float64(stats.Servers-stats.Voters), "voter", "false")
	silent := 0
	for _, p := range store.Peers() {
		if p.State == api.RaftSilent {
			silent++
		}
	}
	s.gauge("stellar_raft_peers_silent", "Members of Raft that do not answer this node while it leads; 0 elsewhere.", float64(silent))
	s.truth("stellar_raft_fsm_failed", "1 when a committed entry could not be applied.", stats.FSMError != nil)
	s.gauge("stellar_raft_disk_busy_seconds", "Duration of the log write in progress; 0 if there is none.", stats.DiskBusy.Seconds())
	s.truth("stellar_raft_disk_failed", "1 when the last write to the log failed, or hangs.", stats.DiskHung || stats.DiskError != nil)
}

func following(s scrape, stats raftstore.Stats) {
	s.truth("stellar_follow_connected", "1 while this node follows a control node; absent on a member of Raft.", stats.Following != "")
	s.gauge("stellar_follow_behind", "Entries that this node is behind the control node that it follows; absent on a member of Raft.", float64(stats.Behind))
	s.counter("stellar_follow_snapshots_received_total", "Snapshots that this follower was sent; absent on a member of Raft.", float64(stats.Received))
}

func followers(s scrape, store *raftstore.Store, stats raftstore.Stats) {
	s.gauge("stellar_followers", "Nodes that follow this control node at present.", float64(stats.Followers))
	s.gauge("stellar_followers_behind_max", "Entries that the slowest follower of this control node was not sent yet.", float64(store.SlowestBehind()))
	s.counter("stellar_followers_cut_total", "Followers that were disconnected for reading too slowly.", float64(stats.FollowersCut))
	s.gauge("stellar_follow_log_entries", "Entries that this control node keeps for followers.", float64(stats.FollowLog))
	s.gauge("stellar_follow_log_bytes", "Size of the entries that this control node keeps for followers.", float64(stats.FollowBytes))
	s.counter("stellar_follow_snapshots_sent_total", "Snapshots that this control node has sent to followers.", float64(stats.SnapshotsSent))
}
