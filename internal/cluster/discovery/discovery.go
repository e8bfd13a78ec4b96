// Package discovery finds the address at which other nodes reach this one, and publishes it. A node
// behind a NAT dials the others and is asked over those connections; the leader chooses a relay for
// such nodes.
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

// Discovery keeps this node's address and NAT status current, and the node reachable.
type Discovery struct {
	member    *membership.Member
	id        membership.Identity
	log       *slog.Logger
	republish chan struct{} // filled when the address to publish may have changed

	// Set by ConfigurePort; zero without a port.
	listens       netip.AddrPort
	uplinks       string // the interfaces that received packets for that address then
	prober        *candidates.Prober
	ownCandidates atomic.Pointer[[]string] // for greetings
}

// New returns the discovery of m, which need not be open yet.
func New(m *membership.Member) *Discovery {
	return &Discovery{member: m, id: m.Identity(), log: m.Logger(), republish: make(chan struct{}, 1)}
}

// Serve runs in g until ctx ends.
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

// addressInterval is between two checks of the host's address.
const addressInterval = time.Second

// followAddress restarts the node when the host gets its first or another address, or when the address
// moves to another interface, which then has to forward. Two checks must agree, and the old address
// must be gone from every interface, because the default route may change for a while. With --listen
// the address stays. Running containers are not affected.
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

// duplicateTimeout bounds the call of this node's former address.
const duplicateTimeout = 2 * time.Second

// RefuseDuplicate keeps a copy of a data directory from running beside its original. A cloned machine
// differs only in its address, so if that has changed since the cluster last confirmed this node, the
// old address is dialled. Call it after the store opens and before Raft runs: a copy must not vote.
func (d *Discovery) RefuseDuplicate(ctx context.Context) error {
	before, known := d.member.Remembered()
	now := d.member.Advertised()
	if !known || d.member.Port == nil || before.Address == "" || before.Address == now.String() || before.Address == d.listens.String() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, duplicateTimeout)
	defer cancel()
	// The port takes nobody for us whose certificate is not ours.
	c := d.member.Client(d.id.ID, before.Address)
	if _, err := c.WhoAmI(ctx); err != nil {
		d.log.Info("this node's address has changed", "was", before.Address, "is", now)
		return nil
	}
	return fmt.Errorf("another machine runs with this node's identity: %s (%s) answers at %s, and this machine is at %s; start the cloned machine with an empty data directory",
		d.id.Name, d.id.ID.Short(), before.Address, now)
}
