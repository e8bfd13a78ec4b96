package lan

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/arp"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/linux/nlx"
)

// arpTimeout is the timeout of each of two ARP requests. A device that saves power on Wi-Fi needs some beacon intervals.
const arpTimeout = 400 * time.Millisecond

// Lookup finds the route to addr in the caller's network namespace. If the address is on a link, Lookup sends ARP
// requests, and blocks for up to a second. It returns an error if the host has no route.
func Lookup(ctx context.Context, addr netip.Addr) (Neighbour, error) {
	if name := hostaddr.InterfaceOf(addr); name != "" {
		return Neighbour{Link: name, Source: addr, IsOwn: true}, nil
	}
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return Neighbour{}, err
	}
	defer host.Close()
	route, err := host.LookupRoute(nlx.Query{Dst: addr})
	if err := errors.Join(err, route.Err); err != nil {
		return Neighbour{}, fmt.Errorf("route to %s: %w", addr, err)
	}
	link, err := host.LinkByIndex(route.Index)
	if err != nil {
		return Neighbour{}, fmt.Errorf("interface towards %s: %w", addr, err)
	}
	n := Neighbour{Link: link.Name, Source: route.Src}
	if route.Routed || route.Type != unix.RTN_UNICAST {
		return n, nil
	}
	query := arp.Query{Index: link.Index, Targets: []netip.Addr{addr}, From: route.Src, Waits: []time.Duration{arpTimeout, arpTimeout}, First: true}
	answers, err := query.WhoHas(ctx)
	if errors.Is(err, errors.ErrUnsupported) { // A VPN's interface has no ARP.
		return n, nil
	}
	n.OnLink, n.MACs = err == nil, answers[addr]
	return n, err
}
