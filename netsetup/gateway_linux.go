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

// lastResortMetric is the metric of the route that refuses the subnet's addresses
// that nobody has. It is not the worst: that one is the whole network's, which
// package routes keeps, and the network may be this one subnet.
const lastResortMetric = 1<<32 - 2

// gateway is the node's part of routed mode: the address RoutedGateway, and a last resort for each
// routed subnet.
//
// Neighbour entries alone would carry the packets. But without the address, packets to the gateway
// would leave by the host's default route, and the host would send to containers from a changing
// address, which a container with a second network would answer by that one. On lo the address depends
// on no link, and link scope keeps it from being the source of other connections.
type gateway struct {
	*env
	table   *table
	filters *filters
	docker  *dockerBridges

	known atomic.Bool  // sync has succeeded: what is wrong now is a repair
	turns atomic.Int64 // counts what may have taken routes along
	// unrouted are the subnets of named networks whose last resort the kernel has refused.
	unrouted atomic.Pointer[map[netip.Prefix]error]

	served []netip.Prefix // the subnets that have a last resort; guarded by syncMu
}

// needed reports whether the node has a routed subnet, or endpoints that are left of one.
func (g *gateway) needed() bool {
	return slices.ContainsFunc(g.filters.networks.Load().all, func(w localNetwork) bool { return w.routed && w.Subnet.IsValid() }) ||
		g.table.any(func(ep *endpoint) bool { return ep.Routed })
}

// sync adds the gateway address and the last resorts. syncMu is held.
func (g *gateway) sync(c *nlx.Conn) error {
	known, subnets := g.known.Load(), g.docker.state.Load().withoutDockerHalves(g.filters.networks.Load().subnets(true))
	if !slices.Equal(subnets, g.served) {
		if err := delLastResorts(c, subnets); err != nil {
			return fmt.Errorf("remove the routes of earlier subnets: %w", err)
		}
	}
	switch err := c.AddrAddMarked(loIndex, RoutedGateway, protocol); {
	case err == nil:
		g.turns.Add(1) // the routes that name it have gone with it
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
	g.unrouted.Store(&unrouted) // a named network fails alone
	if err != nil {
		return err
	}
	g.served = subnets
	g.known.Store(true)
	return nil
}

// refused notes a request for an endpoint's route that has failed. The kernel answers EINVAL if
// the host has lost the gateway address, which is the route's source.
func (g *gateway) refused(err error) {
	if errors.Is(err, unix.EINVAL) {
		g.known.Store(false)
	}
}

// lastResort refuses the subnet's addresses that no endpoint has: their packets
// must neither leave by the default route nor go back to the node that sent them.
func lastResort(subnet netip.Prefix) nlx.Route {
	return nlx.Route{Dst: subnet, Metric: lastResortMetric, Protocol: protocol, Type: unix.RTN_UNREACHABLE}
}

// delLastResorts deletes the last resorts of all subnets but those to keep.
func delLastResorts(c *nlx.Conn, keep []netip.Prefix) error {
	routes, err := c.Routes()
	if err != nil {
		return err
	}
	var requests []nlx.Request
	for _, r := range routes {
		if r.Type == unix.RTN_UNREACHABLE && r.Protocol == protocol && r.Metric == lastResortMetric && !slices.Contains(keep, r.Dst) {
			requests = append(requests, deleteRoute(c, r.Netlink()))
		}
	}
	return nlx.Sequence(requests...)
}

// removeRouted removes what the endpoints of routed mode share, of whatever subnet.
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
