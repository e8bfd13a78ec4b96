package netsetup

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

// noIPv6 reports whether IPv6 link-local addresses must be disabled on the veth pair. That is necessary whenever the
// pair could get them: the kernel supports IPv6, and the MTU is large enough.
//
// A new interface with a link-local address sends packets that the bridge floods to all ports. The flooding makes
// attaching 1,000 containers four times slower.
func (a *attachment) noIPv6() bool { return a.links.hasIPv6 && a.spec.MTU >= ipv6MinMTU }

// inside configures the interface inside the container. It is idempotent, so it can finish a setup that an earlier
// process left incomplete.
func (a *attachment) inside(want guestState) error {
	mark := time.Now()
	defer func() { a.t.Guest = time.Since(mark) }()
	// A namespace's first interface needs no check for conflicting routes.
	if a.peer != firstIndex {
		if err := a.foreignRoute(want.routes[0]); err != nil {
			return err
		}
	}
	var requests []nlx.Request
	if a.noIPv6() {
		requests = append(requests, disableLinkLocal(a.guest, a.peer))
	}
	first := want.routes[0].ipv4(a.peer)
	if want.addr.Contains(want.gateway) && want.addrFlags == 0 {
		first.Flags = 0 // The connected route covers the gateway, so onlink is unnecessary.
	}
	requests = append(requests, a.addGuestAddr(want), setUp(a.guest, a.peer), setUp(a.guest, loIndex),
		setNeighbour(a.guest, a.peer, want.gateway, want.gatewayMAC, false), addRoute(a.guest, first, nil))
	switch err := nlx.Sequence(requests...); {
	case errors.Is(err, unix.EEXIST): // Only addRoute returns this error.
		if err := a.foreignRoute(want.routes[0]); err != nil {
			return err
		}
	case err != nil:
		return fmt.Errorf("set up %s: %w", a.spec.Ifname, err)
	case a.t.Adopted && !a.changesRole():
		a.links.repaired("container route", a.name)
	}
	if err := a.syncRoutes(want); err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.NetInside); err != nil {
		return err
	}
	if err := a.waitForCarrier(); err != nil {
		return err
	}
	return failpoint.Err(failpoint.NetRunning)
}

func (a *attachment) addGuestAddr(want guestState) nlx.Request {
	request := addAddr(a.guest, a.peer, want.addr, want.addrFlags)
	if want.addrMetric > 0 {
		request.Send = func() error { return a.guest.AddrAddWithMetric(a.peer, want.addr, want.addrMetric) }
	}
	return request
}

// waitForCarrier waits until both ends of the veth pair can carry packets. The kernel processes a new carrier
// asynchronously, and drops packets until then. A dropped ARP request would delay its sender by a second.
//
// If this is the bridge's first endpoint, waitForCarrier also waits for the bridge, because the bridge gets its carrier
// from its ports.
func (a *attachment) waitForCarrier() error {
	deadline := time.Now().Add(runningLimit)
	bridge := a.master
	if bridge != 0 && a.links.table.any(func(ep *endpoint) bool { return !ep.Routed }) {
		bridge = 0 // An earlier endpoint has already waited for the bridge.
	}
	for _, end := range []struct {
		c     *nlx.Conn
		index int
	}{{a.guest, a.peer}, {a.host, bridge}, {a.host, a.index}} {
		for end.index != 0 {
			l, err := end.c.LinkByIndex(end.index)
			if err != nil {
				return fmt.Errorf("wait for carrier: %w", err)
			}
			if l.Running() || end.index == bridge && !l.Up() { // Run repairs a bridge that has been set down.
				a.downs = l.CarrierDowns // The host's end is checked last, so its count is kept.
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("%w: %s", ErrNotRunning, l.Name)
			}
			time.Sleep(runningPoll)
		}
	}
	return nil
}
