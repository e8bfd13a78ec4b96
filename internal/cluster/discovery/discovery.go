// Package discovery finds and publishes the address at which other nodes can reach this node. A node behind a NAT opens
// connections to the other nodes and receives their requests over those connections. The leader chooses a relay for
// traffic between such nodes.
//
// The package runs in the agent. Start reading at discovery.go.
package discovery

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// Discovery tracks this node's address and NAT status, and keeps the node reachable.
type Discovery struct {
	member    *membership.Member
	id        membership.Identity
	log       *slog.Logger
	republish chan struct{} // signalled when the address to publish may have changed

	recorded      string        // this node's address in the last applied entry; only Applied accesses it
	recordChanged chan struct{} // signalled when that address has changed

	// ConfigurePort sets these fields. They stay zero if the node has no node-to-node port.
	prober        *candidates.Prober
	ownCandidates atomic.Pointer[[]string] // the addresses announced on each new connection
}

// New returns a Discovery for m. It may be called before m is open.
func New(m *membership.Member) *Discovery {
	return &Discovery{member: m, id: m.Identity(), log: m.Logger(), republish: make(chan struct{}, 1), recordChanged: make(chan struct{}, 1)}
}

// Serve starts the background tasks in g. They run until ctx ends.
func (d *Discovery) Serve(ctx context.Context, g *errgroup.Group) {
	if d.member.Port == nil {
		return
	}
	g.Go(func() error { d.prober.Run(ctx); return nil })
	g.Go(func() error { return d.keepPublished(ctx) })
	g.Go(func() error { return d.restoreAddress(ctx) })
	g.Go(func() error { return d.offerConnections(ctx) })
	g.Go(func() error { return d.keepRelay(ctx) })
}

// Applied must be called on the store's goroutine after each log entry.
func (d *Discovery) Applied(deltas []ipam.Delta) {
	for _, delta := range deltas {
		put, ok := delta.(ipam.NodePut)
		if ok && put.Node.ID == d.id.ID && put.Node.Address != d.recorded {
			d.recorded = put.Node.Address
			chans.Notify(d.recordChanged)
		}
	}
}

// restorePause is the minimum time between two corrections by restoreAddress. It bounds the writes of two copies of a
// node that no other node has detected.
const restorePause = 5 * time.Second

// restoreAddress publishes this node's address again whenever the replicated state has gained another one, until ctx
// ends. A copy of this node on another machine registers its own address when it starts.
func (d *Discovery) restoreAddress(ctx context.Context) error {
	for chans.Wait(ctx, d.recordChanged) && replica.AwaitCatchUp(ctx, d.member) {
		recorded := d.member.Node(d.id.ID).Address
		if recorded == "" || recorded == d.member.Registration().Address {
			continue
		}
		chans.Notify(d.republish)
		// If the copy answers, the handshake alone makes package duplicates compare the two machines.
		_ = d.member.Port.Reaches(ctx, d.id.ID, recorded)
		chans.Sleep(ctx, restorePause)
	}
	return nil
}
