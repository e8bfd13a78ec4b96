// Package recovery brings a cluster back after a restore from a backup or a forced recovery. Both start a new
// incarnation of the cluster, followed by a reclaim phase in which the nodes report their subnets and networks.
//
// Local works on the data directory, Watcher fences and rejoins a running node, Reclaimer runs the reclaim, and Admin
// makes backups and restores snapshots. The package runs in the agent. Start reading at local.go.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/membership"
)

// Host inspects the local machine. Its Leftovers method returns the network interfaces that Stellar has created there.
type Host interface {
	Leftovers(ctx context.Context) ([]membership.Leftover, error)
}

// Local performs the recovery steps that work on the data directory and need no running cluster. Calls of RestoreServer
// must not overlap with each other or with a join.
type Local struct {
	// SurveyTimeout lets a test wait longer for surviving members to answer. Zero means askTimeout.
	SurveyTimeout time.Duration

	self     *membership.Self
	host     Host
	holdings holdings
	restored restoreState

	resetting atomic.Bool
}

// Load reads this node's data directory and checks its store. The caller must have locked the directory.
//
// Load also completes the operations that span a restart:
//   - Restoring a server from a backup.
//   - Undoing a failed promotion.
//   - Rejoining a recovered cluster.
func Load(o membership.Options, host Host) (*Local, error) {
	if err := installRestored(o.Config.DataDir); err != nil {
		return nil, fmt.Errorf("install the restored control node: %w", err)
	}
	self, err := membership.Load(o)
	if err != nil {
		return nil, err
	}
	l := &Local{self: self, host: host, holdings: holdings{self: self}}
	if err := l.restored.load(o.Config.DataDir); err != nil {
		return nil, err
	}
	if err := l.finishStepBack(); err != nil {
		return nil, fmt.Errorf("resume following a control node: %w", err)
	}
	if err := l.emptyForRejoin(); err != nil {
		return nil, fmt.Errorf("rejoin the cluster: %w", err)
	}
	return l, self.Inspect()
}

// Node returns the loaded node.
func (l *Local) Node() *membership.Self { return l.self }

// ResetFile is a marker in the data directory that exists while a reset is in progress. A process that finds it must
// complete the reset before loading the node. The file is empty, or has the ID that was passed to Abandon.
const ResetFile = "reset"

// Reset makes a removed node delete all cluster data and restart. If the node has not been removed from its cluster,
// Reset does nothing and returns false.
//
// The m argument is nil while the node is starting and has no subnet yet. Reset then relies on the data directory alone
// to tell whether the node was removed.
//
// Reset refuses while containers have the node's addresses, except in connected Docker networks. A node detaches those
// containers by itself when it applies its own removal, but the servers may cut it off before it gets that entry.
func (l *Local) Reset(ctx context.Context, m *membership.Member) (bool, error) {
	if !errors.Is(l.self.Fenced(), membership.ErrRemoved) && (m == nil || m.Removed() == nil) {
		return false, nil
	}
	left, err := l.host.Leftovers(ctx)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(left, func(l membership.Leftover) bool { return !l.Connected }) {
		return false, membership.RemovedRefusal()
	}
	return true, l.ForceReset(nil)
}

// ForceReset is like Reset, but also works if the node was not removed or still runs containers. It refuses only a
// member of a working cluster, which should leave normally.
func (l *Local) ForceReset(m *membership.Member) error {
	hasLeader := m != nil && m.CutOff() == nil && m.Store.Stats().Leader != ""
	if hasLeader && !m.Alone() {
		return ResetRefusal()
	}
	return l.reset("")
}

// Abandon resets the node even if its cluster works. It is for a member of one of two clusters that have formed from the
// same list, and takes the ID of the node's own cluster.
func (l *Local) Abandon(cluster string) error { return l.reset(cluster) }

func (l *Local) reset(abandoned string) error {
	if err := atomicfile.Write(l.self.Path(ResetFile), []byte(abandoned), 0o600); err != nil {
		return err
	}
	l.resetting.Store(true)
	l.self.Logger().Info("deleting what is left of the former cluster")
	l.self.StartAnew()
	return nil
}

// ResetRefusal returns the error with which ForceReset refuses a member of a working cluster.
func ResetRefusal() error {
	return api.Errorf(api.CodeConflict, "this node is a member of a working cluster").WithHint("leave it first: `stellar cluster leave`")
}

// Resetting reports whether the node is about to restart for a reset.
func (l *Local) Resetting() bool { return l.resetting.Load() }
