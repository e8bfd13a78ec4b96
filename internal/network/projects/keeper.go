// Package projects saves which compose services belong to this node, and publishes that record to the other nodes. The
// placement rules are in package project. This package runs in the agent. Start with keeper.go.
package projects

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
)

// publishTimeout bounds how long a command waits for the other nodes to learn of its change.
const publishTimeout = 2 * time.Second

// Cluster is this node's replica of the cluster's state.
type Cluster interface {
	View(func(*ipam.State))
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// View is this node's snapshot of the cluster's projects. After a reboot without a leader, it comes from a saved copy.
type View struct {
	Published  []project.Published // the records of all nodes
	WithSubnet []string            // the projects in whose networks this node has a subnet
}

// Config configures a Keeper.
type Config struct {
	Node    ipam.NodeID
	DataDir string
	Cluster Cluster
	Logger  *slog.Logger
	// Latest returns the newest View, and whether the replica has caught up with the leader.
	Latest func() (view View, caughtUp bool)
	// Changed is called when the Keeper has updated the record and Publish needs to run. It must not block.
	Changed func()
}

// Keeper owns this node's record of compose projects. Its methods are safe for concurrent use.
type Keeper struct {
	cfg   Config
	store store
	// publishing is a semaphore that lets only one Publish call run at a time. Without it, a slow call could overwrite
	// newer data in the cluster.
	publishing chan struct{}
	frozen     atomic.Pointer[[]string] // see Freeze
}

// New returns a Keeper that has loaded the saved record.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, store: store{node: cfg.Node, dir: cfg.DataDir}, publishing: make(chan struct{}, 1)}
	if err := k.store.load(); err != nil {
		cfg.Logger.Warn("cannot read this node's compose projects; using the cluster's copy", "err", err)
	}
	return k
}

// Record returns this node's record. The caller must not modify it.
func (k *Keeper) Record(view View) record.File { return k.store.read(view) }

// Placements returns the placements of all nodes, sorted by project and node. It reads all leases.
func (k *Keeper) Placements() (list []api.Placement) {
	view, _ := k.cfg.Latest()
	own := k.store.read(view).Projects
	k.cfg.Cluster.View(func(s *ipam.State) { list = project.Placements(s, view.Published, k.cfg.Node, own) })
	return list
}

// Change applies placement changes to this node's record, and saves all of them or none. It needs no leader.
func (k *Keeper) Change(changes ...api.PlacementChange) error {
	view, _ := k.cfg.Latest()
	return k.store.change(view, changes...)
}

// Freeze keeps the agent from adopting services of the given projects, and from marking joins, until the caller calls
// thaw. Change still works. A command that may yet be undone uses Freeze, so that its intermediate state is not
// recorded. Only one Freeze may be in effect at a time.
func (k *Keeper) Freeze(projects []string) (thaw func()) {
	k.publishing <- struct{}{} // A running Publish may be about to mark a join.
	defer func() { <-k.publishing }()
	k.frozen.Store(&projects)
	return func() {
		k.frozen.Store(nil)
		k.cfg.Changed()
	}
}

func (k *Keeper) isFrozen(project string) bool {
	frozen := k.frozen.Load()
	return frozen != nil && slices.Contains(*frozen, project)
}

// RememberSubnets saves the subnets that this node is about to give up, so that it can ask for them again.
func (k *Keeper) RememberSubnets(subnets []ipam.SubnetKey) error {
	view, _ := k.cfg.Latest()
	return k.store.update(view, func(f *record.File) error {
		for _, subnet := range subnets {
			f.Former = slices.DeleteFunc(f.Former, func(old ipam.SubnetKey) bool { return old.Network == subnet.Network })
			f.Former = append(f.Former, subnet)
		}
		f.Former = f.Former[max(0, len(f.Former)-ipam.MaxNetworks):]
		return nil
	})
}

// Publish copies this node's record to the replicated state. If that fails, for example without a leader, the next call
// retries. Publish also records locally which projects other nodes have joined, so that `stellar compose` knows this while
// the agent is down.
func (k *Keeper) Publish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	select {
	case k.publishing <- struct{}{}:
		defer func() { <-k.publishing }()
	case <-ctx.Done():
		return
	}
	view, caughtUp := k.cfg.Latest()
	if !caughtUp {
		return
	}
	err := k.markJoins(view)
	for _, c := range k.store.publishCommands(view) {
		if proposeErr := k.cfg.Cluster.Propose(ctx, c); proposeErr != nil {
			err = proposeErr
			break
		}
	}
	if err != nil {
		k.cfg.Logger.Debug("the services of compose projects are not published yet", "err", err)
	}
}

// markJoins records which of this node's projects other nodes have joined. It does nothing during a Freeze.
func (k *Keeper) markJoins(view View) error {
	if k.frozen.Load() != nil {
		return nil
	}
	joined, unrelated := k.store.read(view).Joins(view.Published, sync.OnceValue(k.Placements))
	return k.store.update(view, func(f *record.File) error {
		f.MarkJoins(joined, unrelated)
		return nil
	})
}
