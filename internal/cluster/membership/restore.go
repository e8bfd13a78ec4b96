package membership

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// maxDifferences bounds the objects that one restore lists.
const maxDifferences = 10_000

var _ server.SnapshotRestorer = Admin{}

// RestoreSnapshot implements server.Snapshots.
func (a Admin) RestoreSnapshot(ctx context.Context, r io.Reader) (api.Restored, error) {
	out, err := a.RestoreSnapshotWith(ctx, r, api.RestoreOptions{})
	return out.Restored, err
}

// RestoreSnapshotWith implements server.SnapshotRestorer. The cluster goes on in a new
// generation with what a backup cannot undo kept (ipam.State.ForRestore), and hands
// out no subnet until the operator has ended the re-claim. Only the leader restores,
// any other node passes the snapshot on to it as it comes.
func (a Admin) RestoreSnapshotWith(ctx context.Context, r io.Reader, o api.RestoreOptions) (api.RestoreReport, error) {
	n, err := a.Ready()
	if err != nil {
		return api.RestoreReport{}, err
	}
	if s := n.Store.Stats(); s.State != "leader" {
		if s.Leader == "" {
			return api.RestoreReport{}, n.notLeading("")
		}
		c, err := n.Relay(ctx, s.Leader, s.LeaderAddress)
		if err != nil {
			return api.RestoreReport{}, err
		}
		out, err := c.RestoreSnapshotWith(ctx, r, o)
		if out.Backup != "" {
			out.Backup = n.NameOf(s.Leader) + ":" + out.Backup
		}
		return out, err
	}
	out := api.RestoreReport{RestoreOptions: o}
	done, err := n.Store.SnapshotRestore(ctx, r, raftstore.RestoreOptions{Merge: mergeAndReport(&out), DryRun: o.DryRun})
	if err != nil {
		return api.RestoreReport{}, n.restoreError(err)
	}
	out.Snapshot, out.Index, out.Backup = describeSnapshot(done.Snapshot), done.Index, done.Backup
	if !o.DryRun {
		n.log.Warn("the cluster was restored: nodes claim what they hold, and no subnet is handed out until `stellar cluster end-reclaim`",
			"generation", out.Generation, "index", done.Index, "backup", done.Backup)
	}
	return out, nil
}

// mergeAndReport merges as out's options say, and fills in the generation and the differences.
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

// newLife draws what tells a generation from another of its number; never 0.
func newLife() uint32 {
	var raw [4]byte
	rand.Read(raw[:])
	return max(1, binary.BigEndian.Uint32(raw[:]))
}

// nextLife makes the state of the next generation and tells which that is.
func nextLife(generation *uint64) raftstore.Merge {
	return func(restored, live *ipam.State) (*ipam.State, error) {
		next, err := restored.ForRestore(live, newLife())
		if err != nil {
			return nil, err
		}
		c, _ := next.Cluster()
		*generation = c.Generation
		return next, nil
	}
}

// notLeading is the answer to what only the leader does.
func (n *Member) notLeading(leader ipam.NodeID) error {
	if leader == "" {
		return api.Errorf(api.CodeNoLeader, "no leader answers").WithHint("`stellar raft peers` shows who is missing")
	}
	name := n.NameOf(leader)
	return api.Errorf(api.CodeNoLeader, "this node does not lead, %s does", name).
		WithHint("run it on " + name + ", or make this node the leader: stellar raft transfer-leader")
}

// restoreError puts the store's words into the API's. Those of ipam and of the API
// are understood as they are.
func (n *Member) restoreError(err error) error {
	switch {
	case errors.Is(err, raftstore.ErrUnknownOutcome):
		return api.Errorf(api.CodeUnknownOutcome, "%w", err).
			WithHint("`stellar raft stats` shows the generation: it is higher if the snapshot was restored")
	case errors.Is(err, raftstore.ErrNoLeader):
		return n.notLeading(n.Store.Stats().Leader)
	case errors.Is(err, raftstore.ErrOtherCluster):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("`stellar raft snapshot inspect FILE` shows whose it is")
	case errors.Is(err, raftstore.ErrBusy), errors.Is(err, raftstore.ErrRefused):
		return api.Errorf(api.CodeConflict, "%w", err)
	}
	return err
}
