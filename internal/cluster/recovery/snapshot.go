package recovery

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// Admin handles an operator's requests for backups, snapshots and restores. Its methods obtain the running node from
// the Ready callback. While the node is still starting, Ready returns an error and the request fails.
type Admin struct {
	Ready func() (*membership.Member, error)
}

// maxDifferences is the maximum number of differences in a restore report.
const maxDifferences = 10_000

var _ server.Snapshots = Admin{}

// RestoreSnapshot implements server.Snapshots. It rolls the cluster's state back to the snapshot in r and
// starts a new generation. Some later changes are kept because they must not be undone (see ipam.State.ForRestore). If
// another node is the leader, the snapshot is streamed to that node.
//
// Afterwards, the nodes report the subnets that they use. No new subnet is allocated until the operator runs `stellar
// cluster end-reclaim`.
func (a Admin) RestoreSnapshot(ctx context.Context, r io.Reader, o api.RestoreOptions) (api.RestoreReport, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RestoreReport{}, err
	}
	if s := n.Store.Stats(); s.State != "leader" {
		if s.Leader == "" {
			return api.RestoreReport{}, n.NotLeading("")
		}
		c, err := n.Relay(ctx, s.Leader, s.LeaderAddress)
		if err != nil {
			return api.RestoreReport{}, err
		}
		out, err := c.RestoreSnapshot(ctx, r, o)
		if out.Backup != "" {
			out.Backup = n.NameOf(s.Leader) + ":" + out.Backup
		}
		return out, err
	}
	out := api.RestoreReport{RestoreOptions: o}
	done, err := n.Store.SnapshotRestore(ctx, r, raftstore.RestoreOptions{Merge: mergeAndReport(&out), DryRun: o.DryRun})
	if err != nil {
		return api.RestoreReport{}, restoreError(n, err)
	}
	out.Snapshot, out.Index, out.Backup = describeSnapshot(done.Snapshot), done.Index, done.Backup
	if !o.DryRun {
		n.Logger().Warn("the cluster was restored: nodes reclaim their subnets, and no new subnet is allocated until `stellar cluster end-reclaim`",
			"generation", out.Generation, "index", done.Index, "backup", done.Backup)
	}
	return out, nil
}

// mergeAndReport returns a function that merges a restored state with the live state. The function reads its options
// from the given report, and then fills in the report's generation and differences.
func mergeAndReport(out *api.RestoreReport) raftstore.Merge {
	return func(restored, live *ipam.State) (*ipam.State, error) {
		merge := restored.ForRestore
		if out.Exact {
			merge = restored.ForExactRestore
		}
		next, err := merge(live, newLife())
		if err != nil {
			return nil, err
		}
		out.Generation, _ = next.Generation()
		all := ipam.Differences(restored, live, next)
		out.Omitted = max(0, len(all)-maxDifferences)
		for _, d := range all[:len(all)-out.Omitted] {
			out.Differences = append(out.Differences, api.RestoreDifference(d))
		}
		return next, nil
	}
}

// newLife returns a random non-zero ID for a restore, so that two independent restores of the same state can be told
// apart. See membership.Incarnation.
func newLife() uint32 { return max(1, rand.Uint32()) }

// restoreError converts a store error to an API error. Errors from ipam and api are returned unchanged.
func restoreError(n *membership.Member, err error) error {
	switch {
	case errors.Is(err, raftstore.ErrUnknownOutcome):
		return api.Errorf(api.CodeUnknownOutcome, "%w", err).
			WithHint("`stellar raft stats` shows the generation: it is higher if the snapshot was restored")
	case errors.Is(err, raftstore.ErrNoLeader):
		return n.NotLeading(n.Store.Stats().Leader)
	case errors.Is(err, raftstore.ErrOtherCluster):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("`stellar raft snapshot inspect FILE` shows the snapshot's cluster")
	case errors.Is(err, raftstore.ErrBusy), errors.Is(err, raftstore.ErrRefused):
		return api.Errorf(api.CodeConflict, "%w", err)
	}
	return err
}

// SaveSnapshot implements server.Snapshots.
func (a Admin) SaveSnapshot(ctx context.Context, w io.Writer) (api.SnapshotInfo, error) {
	n, err := a.Ready()
	if err != nil {
		return api.SnapshotInfo{}, err
	}
	info, err := n.Store.SnapshotSave(ctx, w)
	return describeSnapshot(info), membership.Outcome(err)
}

func describeSnapshot(i raftstore.SnapshotInfo) api.SnapshotInfo {
	return api.SnapshotInfo{
		Cluster: i.Cluster, Generation: i.Generation, Index: i.Index, Format: int(i.Format), Size: i.Size, Hash: hex.EncodeToString(i.SHA256[:]),
	}
}

// EndReclaim implements server.Membership.
func (a Admin) EndReclaim(ctx context.Context) (uint64, error) {
	n, err := a.Ready()
	if err != nil {
		return 0, err
	}
	return n.Generation(), n.Propose(ctx, ipam.EndReclaim{})
}
