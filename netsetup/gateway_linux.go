package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

// lastResortMetric is the metric of the "unreachable" route that covers a subnet's unused addresses. The `routes`
// package installs a similar route for the whole network, with the maximum metric. Both routes may have the same
// prefix, so this metric is one lower to avoid a collision.
const lastResortMetric = 1<<32 - 2

// gateway maintains the host's address RoutedGateway, which is the next hop of all routed containers. It also gives
// each routed subnet a last-resort route of type "unreachable", which rejects packets to unused addresses.
//
// Forwarding does not require the host to own the address, but two other things do. First, packets to the gateway
// itself must be delivered locally instead of following the default route. Second, the host needs a fixed source
// address when it talks to containers. A container might send its replies to any other address through a different
// network.
//
// The address is assigned to lo, so that it does not depend on any other link. It has link scope, so that the kernel
// does not pick it as the source for unrelated traffic.
type gateway struct {
	*env
	table   *table
	filters *filters
	docker  *dockerBridges

	known atomic.Bool  // sync has succeeded, so later changes count as repairs
	turns atomic.Int64 // counts how often the address was added
	// unrouted holds an error for each subnet whose last-resort route could not be added. It covers only named
	// networks.
	unrouted atomic.Pointer[map[netip.Prefix]error]

	served []netip.Prefix // the subnets that have a last resort; guarded by syncMu
}

// needed reports whether the node has a routed subnet or any remaining routed endpoint.
func (g *gateway) needed() bool {
	return slices.ContainsFunc(g.filters.networks.Load().all, func(w localNetwork) bool { return w.routed && w.Subnet.IsValid() }) ||
		g.table.any(func(ep *endpoint) bool { return ep.Routed })
}

// sync adds the gateway address and the subnets' unreachable routes. syncMu is held.
func (g *gateway) sync(c *nlx.Conn) error {
	known, subnets := g.known.Load(), g.docker.state.Load().withoutDockerHalves(g.filters.networks.Load().subnets(true))
	if !slices.Equal(subnets, g.served) {
		if err := delLastResorts(c, subnets); err != nil {
			return fmt.Errorf("remove the routes of earlier subnets: %w", err)
		}
	}
	switch err := c.AddrAddMarked(loIndex, RoutedGateway, protocol); {
	case err == nil:
		g.turns.Add(1) // If the address was deleted, the kernel has also deleted the routes with that source.
		if known {
			g.repaired("gateway", RoutedGateway.String())
		}
	case !errors.Is(err, unix.EEXIST):
		return fmt.Errorf("add gateway address %s: %w", RoutedGateway, err)
	}
	if err := failpoint.Err(failpoint.NetGateway); err != nil {
		return err
	}
	unrouted := map[netip.Prefix]error{}
	for _, s := range subnets {
		switch err := c.RouteAdd(lastResort(s).Netlink()); {
		case err == nil && slices.Contains(g.served, s):
			g.repaired("unreachable route", s.String())
		case ignoreErrno(err, unix.EEXIST) != nil:
			unrouted[s] = fmt.Errorf("add unreachable route %s: %w", s, err)
		}
	}
	err := unrouted[g.cfg.Subnet]
	delete(unrouted, g.cfg.Subnet)
	g.unrouted.Store(&unrouted) // A named network's failure does not affect the other networks.
	if err != nil {
		return err
	}
	g.served = subnets
	g.known.Store(true)
	return nil
}

// refused handles an error from adding an endpoint's route. On EINVAL, it marks the gateway address as missing. The
// route uses that address as its source, and the kernel returns EINVAL if the host no longer has the address.
func (g *gateway) refused(err error) {
	if errors.Is(err, unix.EINVAL) {
		g.known.Store(false)
	}
}

// lastResort returns the unreachable route for a subnet's unused addresses. Without it, packets for those addresses
// would leave by the default route or return to the sending node.
func lastResort(subnet netip.Prefix) nlx.Route {
	return nlx.Route{Dst: subnet, Metric: lastResortMetric, Protocol: protocol, Type: unix.RTN_UNREACHABLE}
}

// delLastResorts deletes the routes that reject packets to a subnet's unused addresses (see lastResort). It spares the
// subnets in keep.
func delLastResorts(c *nlx.Conn, keep []netip.Prefix) error {
	routes, err := c.Routes()
	if err != nil {
		return err
	}
	var requests []nlx.Request
	for _, r := range routes {
		isLastResort := r.Type == unix.RTN_UNREACHABLE && r.Protocol == protocol && r.Metric == lastResortMetric
		if isLastResort && !slices.Contains(keep, r.Dst) {
			requests = append(requests, deleteRoute(c, r.Netlink()))
		}
	}
	return nlx.Sequence(requests...)
}

// removeRouted removes the gateway address and the unreachable routes of all subnets.
func removeRouted(c *nlx.Conn) error {
	if err := delLastResorts(c, nil); err != nil {
		return err
	}
	mark, err := c.AddrMark(loIndex, RoutedGateway)
	if err == nil && (mark == protocol || mark == 0) { // before Linux 5.18 it has no mark
		err = c.AddrDel(nlx.ByIndex(loIndex), &netlink.Addr{IPNet: nlx.IPNet(netip.PrefixFrom(RoutedGateway, 32))})
	}
	if ignoreErrno(err, unix.EADDRNOTAVAIL) != nil {
		return fmt.Errorf("delete gateway address %s: %w", RoutedGateway, err)
	}
	return nil
}
