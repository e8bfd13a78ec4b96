// Package discovery finds and publishes the address at which other nodes can reach this node. A node behind a NAT opens
// connections to the other nodes and receives their requests over those connections. The leader chooses a relay for
// traffic between such nodes.
//
// The package runs in the agent. Start reading at discovery.go.
package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// Discovery tracks this node's address and NAT status, and keeps the node reachable.
type Discovery struct {
	member    *membership.Member
	id        membership.Identity
	log       *slog.Logger
	republish chan struct{} // signalled when the address to publish may have changed

	// ConfigurePort sets these fields. They stay zero if the node has no node-to-node port.
	listens       netip.AddrPort
	uplinks       string // the interfaces that receive packets for the listen address
	prober        *candidates.Prober
	ownCandidates atomic.Pointer[[]string] // the addresses announced on each new connection
}

// New returns a Discovery for m. It may be called before m is open.
func New(m *membership.Member) *Discovery {
	return &Discovery{member: m, id: m.Identity(), log: m.Logger(), republish: make(chan struct{}, 1)}
}

// Serve starts the background tasks in g. They run until ctx ends.
func (d *Discovery) Serve(ctx context.Context, g *errgroup.Group) {
	g.Go(func() error { return d.followAddress(ctx) })
	if d.member.Port == nil {
		return
	}
	g.Go(func() error { d.prober.Run(ctx); return nil })
	g.Go(func() error { return d.keepPublished(ctx) })
	g.Go(func() error { return d.offerConnections(ctx) })
	g.Go(func() error { return d.keepRelay(ctx) })
}

// addressInterval is the time between checks of the host's address.
const addressInterval = time.Second

// followAddress restarts the node when the host's address changes. It also restarts the node when the address moves to
// another interface, because forwarding must be enabled on that interface. Running containers are not affected.
//
// The default route may change temporarily, so a change must be seen in two consecutive checks. In addition, a new
// address is adopted only after the old one has disappeared from all interfaces. An address set with --listen is never
// replaced.
func (d *Discovery) followAddress(ctx context.Context) error {
	type place struct {
		at      netip.AddrPort
		uplinks string
	}
	is := place{d.listens, d.uplinks}
	var seen place
	changed, stop := hostaddr.Monitor(ctx)
	defer stop()
	for settled := false; chans.Wait(ctx, chans.NextTick(addressInterval)); {
		if !changed() && settled {
			continue
		}
		now := place{d.listens, strings.Join(hostaddr.Uplinks(d.listens.Addr()), " ")}
		settled = now == is && now.uplinks != ""
		if now.uplinks == "" && !d.member.Config().Listen.IsValid() {
			now.at = d.member.ListenAddress()
			now.uplinks = strings.Join(hostaddr.Uplinks(now.at.Addr()), " ")
		}
		if now == is || now.uplinks == "" {
			seen = place{}
			continue
		}
		if now != seen {
			seen = now
			continue
		}
		d.log.Info("the host's node-to-node address has changed: listening on the new address", "was", is.at, "on", is.uplinks, "is", now.at, "now_on", now.uplinks)
		d.member.StartAnew()
		break
	}
	return nil
}

// duplicateTimeout bounds the call that RefuseDuplicate makes to this node's previous address.
const duplicateTimeout = 2 * time.Second

// RefuseDuplicate returns an error if another machine runs with a copy of this data directory. Call it after the store
// opens and before Raft runs, so that a cloned machine never votes.
//
// A clone looks like a node whose address has changed. After an address change, RefuseDuplicate therefore dials the old
// address to see whether the original node is still running there.
func (d *Discovery) RefuseDuplicate(ctx context.Context) error {
	before, known := d.member.Remembered()
	now := d.member.Advertised()
	sameAddress := before.Address == now.String() || before.Address == d.listens.String()
	hadAddress := known && before.Address != ""
	if !hadAddress || sameAddress || d.member.Port == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, duplicateTimeout)
	defer cancel()
	// The call succeeds only if the other end presents a certificate with this node's ID.
	c := d.member.Client(d.id.ID, before.Address)
	if _, err := c.WhoAmI(ctx); err != nil {
		d.log.Info("this node's address has changed", "was", before.Address, "is", now)
		return nil
	}
	return fmt.Errorf("another machine runs with this node's identity: %s (%s) answers at %s, and this machine is at %s; start the cloned machine with an empty data directory",
		d.id.Name, d.id.ID.Short(), before.Address, now)
}
