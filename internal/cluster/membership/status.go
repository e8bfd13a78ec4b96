package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// AddCheck takes one line of `stellar status`. The reason states only the problem. The suggested fixes, if any, follow
// as arguments of their own, so that `stellar check` can show them separately.
type AddCheck = func(name string, state api.CheckState, reason string, fixes ...string)

// ClusterID is that of the certificate, because the replica may be empty; "" without one.
func (n *Self) ClusterID() string {
	tls, err := n.OpenTLS()
	if err != nil {
		return ""
	}
	id, _ := tls.Identity()
	return id.Cluster
}

func (n *Member) checkRaft(add AddCheck) {
	s := n.Store.Stats()
	switch {
	case s.FSMError != nil:
		add(cause.CheckRaft, api.Err, fmt.Sprintf("stopped: %v", s.FSMError), stoppedHint(s.FSMError))
	case s.DivergedFrom != "":
		add(cause.CheckRaft, api.Warn, fmt.Sprintf("stays at index %d, because the leader's history differs", s.AppliedIndex))
	case s.State == "following" && s.Following == "":
		add(cause.CheckRaft, api.Warn, "follows no control node: none is reachable; using the last known state")
	case s.State == "following":
		add(cause.CheckRaft, api.OK, fmt.Sprintf("follows %s, %d behind, index %d", n.NameOf(s.Following), s.Behind, s.AppliedIndex))
	default:
		add(cause.CheckRaft, api.OK, fmt.Sprintf("%s, term %d, index %d", s.State, s.Term, s.AppliedIndex))
	}
	switch {
	case n.OutOfRaft():
		add(api.CheckLeader, api.Warn, "no leader contacts this node, because it was removed from Raft")
	case s.DivergedFrom != "":
		add(api.CheckLeader, api.Warn, "this node has stopped following the leader "+n.NameOf(s.DivergedFrom))
	case s.Leader == "":
		add(api.CheckLeader, api.Warn, n.leaderless()+n.leaderHint())
	default:
		add(api.CheckLeader, api.OK, "")
	}
}

// leaderless says what goes on without a leader, and who could become one.
func (n *Member) leaderless() string {
	voters := n.Voters()
	effect := "containers still get their networks, but membership changes wait"
	if !n.allocates() {
		effect = "new containers get no address, and membership changes wait"
	}
	return fmt.Sprintf("no leader answers: %s; quorum needs %d of the voters %s (stellar raft peers)", effect, len(voters)/2+1, strings.Join(voters, ", "))
}

// allocates reports whether this node may give out addresses, and can record them in its journal.
func (n *Member) allocates() bool {
	if n.Barred() != nil || n.Holder == nil {
		return false
	}
	_, err := n.Holder.Status()
	return !holder.Unwritable(err) && !errors.Is(err, holder.ErrFenced)
}

// leaderHint says where this node dials the other voters, and what helps if they do not answer.
func (n *Member) leaderHint() string {
	var dialled []string
	for _, other := range n.Store.Peers() {
		if other.Voter && other.ID != n.id.ID && other.Address != "" {
			dialled = append(dialled, cmp.Or(other.Node, other.ID.Short())+" at "+peer.HostPort(other.Address))
		}
	}
	if len(dialled) == 0 {
		return ""
	}
	slices.Sort(dialled)
	return fmt.Sprintf("; this node dials %s (tcp): `stellar check` shows the cause",
		strings.Join(dialled, ", "))
}

// Undecided says that there can be no leader while the nodes with these names are silent;
// "" when there can be one. A leader takes some time to see that itself.
func (n *Member) Undecided(silent []string) string {
	voters := n.Voters()
	answer := slices.DeleteFunc(slices.Clone(voters), func(name string) bool { return slices.Contains(silent, name) })
	if len(answer) > len(voters)/2 || len(voters) == 0 {
		return ""
	}
	return n.leaderless()
}

// Voters are the names of those who elect a leader, sorted.
func (n *Member) Voters() (names []string) {
	for _, other := range n.Store.Peers() {
		if other.Voter {
			names = append(names, cmp.Or(other.Node, other.ID.Short()))
		}
	}
	slices.Sort(names)
	return names
}

// stoppedHint says what to do about a state that has stopped.
func stoppedHint(err error) string {
	if errors.Is(err, raftstore.ErrCorrupt) {
		return "restart the agent, which sets the damaged store aside and says how to join again: " + hint.Restart(hint.Agent).Quoted()
	}
	if errors.Is(err, ipam.ErrUnknownCommand) || errors.Is(err, ipam.ErrSnapshotVersion) {
		return "upgrade this node: the cluster uses features that its version lacks; its containers keep their networks"
	}
	return "upgrade this node, or restore a backup"
}

// Report says how far this node is a member of a cluster, for `stellar status`.
func (n *Self) Report(add AddCheck) {
	n.CheckCertificate(add)
	if err := n.Lost(); err != nil {
		add(cause.CheckStore, api.Err, err.Error(), FixOf(err))
	}
	if err := n.Fenced(); err != nil {
		add(cause.CheckMembership, api.Err, err.Error())
	}
}

// Report adds the checks of Raft, the disk and the fence to `stellar status`.
func (n *Member) Report(ctx context.Context, add AddCheck) {
	n.checkHistory(add)
	n.checkRaft(add)
	n.checkQuorum(ctx, add)
	n.checkDisk(add)
	n.checkMembership(add)
}

// checkDisk says whether the disk takes what is written.
func (n *Member) checkDisk(add AddCheck) {
	s := n.Store.Stats()
	_, journal := n.Holder.Status()
	switch {
	case s.DiskError != nil: // A write that is being retried also counts as hanging.
		add(cause.CheckStore, api.Err, fmt.Sprintf("the raft log cannot be written: %v (retrying)", s.DiskError), "free disk space or replace the disk")
	case s.DiskHung:
		add(cause.CheckStore, api.Err, fmt.Sprintf("the disk has not answered for %s: Raft is paused on this node; running containers keep their networks", s.DiskBusy.Round(time.Second)))
	case holder.Unwritable(journal):
		add(cause.CheckStore, api.Err, fmt.Sprintf("no new endpoints: %v (retrying)", journal))
	default:
		add(cause.CheckStore, api.OK, "")
	}
}
