// Package discovery finds and publishes the address at which other nodes can reach this node. A node behind a NAT opens
// connections to the other nodes and receives their requests over those connections. The leader chooses a relay for
// traffic between such nodes.
//
// The package runs in the agent. Start reading at discovery.go.
package discovery

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/hostaddr"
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
	listens       listenPlace
	prober        *candidates.Prober
	ownCandidates atomic.Pointer[[]string] // the addresses announced on each new connection
}

// New returns a Discovery for m. It may be called before m is open.
func New(m *membership.Member) *Discovery {
	return &Discovery{member: m, id: m.Identity(), log: m.Logger(), republish: make(chan struct{}, 1), recordChanged: make(chan struct{}, 1)}
}

// Serve starts the background tasks in g. They run until ctx ends.
func (d *Discovery) Serve(ctx context.Context, g *errgroup.Group) {
	g.Go(func() error { return d.followAddress(ctx) })
	if d.member.Port == nil {
		return
	}
	g.Go(func() error { d.prober.Run(ctx); return nil })
	g.Go(func() error { return d.keepPublished(ctx) })
	g.Go(func() error { return d.restoreAddress(ctx) })
	g.Go(func() error { return d.offerConnections(ctx) })
	g.Go(func() error { return d.keepRelay(ctx) })
}

// addressInterval is the time between checks of the host's address.
const addressInterval = time.Second

// listenPlace is an address of the node-to-node port, with the interfaces that receive its packets.
type listenPlace struct {
	at      netip.AddrPort
	uplinks string // empty if the host lacks the address
}

// placeOf returns the place of a listen address. A wildcard stands for the source address of the default route.
func placeOf(at netip.AddrPort) listenPlace {
	addr := at.Addr()
	switch addr {
	case netip.IPv4Unspecified():
		addr = hostaddr.Outward()
	case netip.IPv6Unspecified():
		addr = cmp.Or(hostaddr.Outward(), hostaddr.OutwardIPv6())
	}
	return listenPlace{at, strings.Join(hostaddr.Uplinks(addr), " ")}
}

// AddressArrived reports whether the node has started before the host had an address, and the host has one now. The
// node is then about to restart.
func (d *Discovery) AddressArrived() bool {
	return d.listens.uplinks == "" && d.wantedPlace().uplinks != ""
}

// followAddress restarts the node when it should listen at another address. It also restarts the node when the address
// moves to another interface, because forwarding must be enabled on that interface. Running containers are not affected.
//
// The default route may change temporarily, so a change must be seen in two consecutive checks.
func (d *Discovery) followAddress(ctx context.Context) error {
	var seen listenPlace
	changed, stop := hostaddr.Monitor(ctx)
	defer stop()
	for settled := false; chans.Wait(ctx, chans.NextTick(addressInterval)); {
		if !changed() && settled {
			continue
		}
		now := d.wantedPlace()
		settled = now == d.listens && now.uplinks != ""
		if now == d.listens || now.uplinks == "" {
			seen = listenPlace{}
			continue
		}
		if now != seen {
			seen = now
			continue
		}
		d.log.Info("the host's node-to-node address has changed: listening on the new address",
			"was", d.listens.at, "on", d.listens.uplinks, "is", now.at, "now_on", now.uplinks)
		d.member.StartAnew()
		break
	}
	return nil
}

// wantedPlace returns where the node should listen now. The node keeps its address while any interface has it, unless
// the host has gained the address that the setting "advertise" names. An address set with --listen is never replaced.
func (d *Discovery) wantedPlace() listenPlace {
	if d.listens.at.Addr().IsUnspecified() && d.listens.uplinks != "" {
		return d.listens // A wildcard needs only the host's first address, which the node then publishes.
	}
	if configured := d.member.Config().Listen; configured.IsValid() {
		return placeOf(configured)
	}
	present := placeOf(d.listens.at)
	preferred := d.member.ListenAddress()
	isAdvertised := d.member.Config().AdvertiseCandidate() != "" && preferred.Addr() == d.member.Advertised().Addr()
	if present.uplinks == "" || isAdvertised {
		return placeOf(preferred)
	}
	return present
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
