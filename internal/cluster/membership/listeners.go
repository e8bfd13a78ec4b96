package membership

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/hostaddr"
)

const (
	// addressInterval is the time between checks of the host's addresses.
	addressInterval = time.Second
	// checksPerChange is how many checks follow a change of the host's addresses. An address's routes arrive after it.
	checksPerChange = 2
	// confirmPoll is how often a starting node tests whether it is its cluster's only member.
	confirmPoll = 20 * time.Millisecond
)

// AddressArrived reports whether the node has started before the host had an address, and the host has one now. The
// node is then about to restart.
func (n *Member) AddressArrived() bool {
	return n.openPlace().uplinks == "" && n.wantedPlace().uplinks != ""
}

// openPlace returns where the port is open, or the zero value.
func (n *Member) openPlace() place {
	if n.Port == nil {
		return place{}
	}
	return n.place()
}

// followAddress restarts the node when it should listen at another address. It also restarts the node when the address
// moves to another interface, because forwarding must be enabled on that interface. Running containers are not affected.
//
// The default route may change temporarily, so a change must be seen in two consecutive checks.
func (n *Member) followAddress(ctx context.Context) error {
	changed, stop := hostaddr.Monitor(ctx)
	defer stop()
	open, seen, checks := n.openPlace(), place{}, 0
	for chans.Wait(ctx, chans.NextTick(addressInterval)) {
		if changed() {
			checks = checksPerChange
		}
		if checks == 0 {
			continue
		}
		now := n.wantedPlace()
		switch {
		case now.uplinks == "":
		case now == open:
			checks--
		case now == seen:
			n.log.Info("the host's node-to-node address has changed: listening on the new address",
				"was", open.own, "on", open.uplinks, "is", now.own, "now_on", now.uplinks)
			n.StartAnew()
			return nil
		}
		seen = now
	}
	return nil
}

// listenAtPublic serves the port at the public address that a first node has kept, until ctx ends.
func (n *Member) listenAtPublic(ctx context.Context) error {
	p := n.place()
	if !p.public.IsValid() || p.listen.Addr().IsUnspecified() {
		return nil
	}
	l, err := peer.ListenAhead(ctx, n.OfferedAddress())
	if err != nil {
		return err
	}
	n.Port.ServeAlso(ctx, l)
	return nil
}

// listenUntilFirstJoin serves the port at all of the host's other addresses while this node is its cluster's only member. See
// AdoptAddress for what happens when a machine joins there.
func (n *Member) listenUntilFirstJoin(ctx context.Context) error {
	if n.ListenAddress().Addr().IsUnspecified() || !n.acceptsAnyAddress() || !n.startsAlone(ctx) {
		return nil
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed, stop := hostaddr.Monitor(ctx)
	defer stop()
	open := map[hostaddr.Own]context.CancelFunc{}
	for n.Alone() {
		if changed() {
			n.listenAtOthers(ctx, &serving, open)
		}
		if !chans.Wait(ctx, chans.NextTick(addressInterval)) {
			break
		}
	}
	return nil
}

// startsAlone waits until it is known whether the cluster has other members, and reports whether it has none.
func (n *Member) startsAlone(ctx context.Context) bool {
	for !n.confirmed.Load() {
		hasOthers := n.Follows() || len(n.Store.Peers()) > 1
		if hasOthers || n.Fenced() != nil || !chans.Sleep(ctx, confirmPoll) {
			return false
		}
	}
	return n.Alone()
}

// listenAtOthers makes the listeners in open match the host's addresses, apart from those at which the port always listens.
func (n *Member) listenAtOthers(ctx context.Context, serving *sync.WaitGroup, open map[hostaddr.Own]context.CancelFunc) {
	p := n.place()
	wanted := slices.DeleteFunc(n.chooser().Reachable(), func(own hostaddr.Own) bool { return own.Addr == p.own || own.Addr == p.public })
	for own, stop := range open {
		if !slices.Contains(wanted, own) {
			stop()
			delete(open, own)
		}
	}
	for _, own := range wanted {
		if open[own] != nil {
			continue
		}
		listening, stop := context.WithCancel(ctx)
		open[own] = stop // After a failure too, so that it is logged once.
		l, err := peer.ListenOn(ctx, netip.AddrPortFrom(own.Addr, p.listen.Port()), own.Interface)
		if err != nil {
			n.log.Warn("no machine can join at this address", "address", own.Addr, "err", err)
			continue
		}
		serving.Go(func() { n.Port.ServeAlso(listening, l) })
	}
}
