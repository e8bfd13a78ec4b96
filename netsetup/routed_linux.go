package netsetup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

// lastResortMetric is the metric of the route that refuses the subnet's addresses
// that nobody has. It is not the worst: that one is the whole network's, which
// package routes keeps, and the network may be this one subnet.
const lastResortMetric = 1<<32 - 2

// routed is the mode without a bridge: each container has its address as a /32 and
// a link of its own to the host, which has a route to each.
//
//	host      169.254.1.1/32 on lo, scope link
//	          ADDR dev vethX proto 147 scope link src 169.254.1.1
//	          ADDR dev vethX lladdr MAC PERMANENT
//	          unreachable SUBNET proto 147 metric 4294967294
//	container ADDR/32 on eth0
//	          default via 169.254.1.1 dev eth0 proto 147 onlink
//	          169.254.1.1 dev eth0 lladdr HOST-MAC PERMANENT
//
// The gateway is an address of the host although the neighbour entries alone would
// carry packets. Otherwise what is sent to it would leave by the host's default
// route, and the host would speak to a container from whatever address its first
// interface has: one that changes, and to which a container that has a network of
// its own answers by that one. On lo it depends on no link, and with the scope of a
// link no connection to elsewhere is made from it.
//
// Nothing is asked for by ARP: both ends know each other from the start, and only
// a container's own address is believed (rp_filter).
type routed struct {
	n     *Network
	known atomic.Bool  // sync has succeeded: what is wrong now is a repair
	turns atomic.Int64 // counts what may have taken routes along

	served []netip.Prefix // the subnets that have a last resort; guarded by syncMu
}

// routedSettings are those of a host's end. They are set before it comes up, and before
// its alias. A setting of all interfaces may be stricter, or, for rp_filter,
// looser (2): the guard's tables tell a container's packets by its link, too.
var routedSettings = []nlx.Setting{
	{Number: nlx.ConfForwarding, Value: 1},
	{Number: nlx.ConfRPFilter, Value: 1},
	{Number: nlx.ConfProxyARP, Value: 0},
	{Number: nlx.ConfAcceptRedirects, Value: 0},
	{Number: nlx.ConfSendRedirects, Value: 0},
	{Number: nlx.ConfAcceptSourceRoute, Value: 0},
	{Number: nlx.ConfRouteLocalnet, Value: 0},
}

func (r *routed) ready() bool          { return r.known.Load() }
func (r *routed) version() int64       { return r.turns.Load() }
func (r *routed) sysctls() [][2]string { return nil }

// capacity is that of the subnet without its first and last address.
func (r *routed) capacity(h home) int { return 1<<(32-h.subnet.Bits()) - 2 }

func (r *routed) full(h home) string { return "as many as the subnet " + h.subnet.String() + " has" }

// subnets are those of which the endpoints have links of their own.
func (r *routed) subnets() []netip.Prefix {
	others := r.n.realms.Load().subnets()
	if r.n.routed() {
		return append([]netip.Prefix{r.n.cfg.Subnet}, others...)
	}
	return others
}

// needed reports whether there are such subnets, or endpoints that are left of one.
func (r *routed) needed() bool {
	return r.n.routed() || slices.ContainsFunc(r.n.realms.Load().all, func(w Realm) bool { return w.Subnet.IsValid() }) || r.n.table.anyRouted()
}

func (r *routed) sync(ctx context.Context) error { return r.n.shared(ctx, r.syncWith) }

func (r *routed) syncWith(c *nlx.Conn) error {
	n := r.n
	if err := n.uplinkMTU(c); err != nil {
		return err
	}
	known, subnets := r.known.Load(), r.subnets()
	if !slices.Equal(subnets, r.served) {
		if err := delLastResorts(c, subnets); err != nil {
			return fmt.Errorf("remove the routes of earlier subnets: %w", err)
		}
	}
	switch err := c.AddrAddMarked(loIndex, RoutedGateway, protocol); {
	case err == nil:
		r.turns.Add(1) // the routes that name it have gone with it
		if known {
			n.repaired("gateway", RoutedGateway.String())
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
		case err == nil && slices.Contains(r.served, s):
			n.repaired("unreachable route", s.String())
		case ignoreErrno(err, unix.EEXIST) != nil:
			unrouted[s] = fmt.Errorf("add unreachable route %s: %w", s, err)
		}
	}
	n.unrouted.Store(&unrouted) // a named network fails alone
	if err := unrouted[n.cfg.Subnet]; err != nil {
		return err
	}
	r.served = subnets
	r.known.Store(true)
	return nil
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

// leave removes the bridge of bridge mode, which has none of our endpoints.
func (r *routed) leave(c *nlx.Conn, links []nlx.Link) error {
	for _, l := range links {
		if l.Kind != "bridge" || l.Alias != bridgeAlias || l.Group != linkGroup {
			continue
		}
		if err := deleteLink(c, l.Index); err != nil {
			return fmt.Errorf("remove bridge %s: %w", l.Name, err)
		}
		r.n.log.Info("bridge removed, the mode is now routed", "interface", l.Name)
	}
	return nil
}

func (r *routed) again(context.Context, *attachment, error) (bool, error) { return false, nil }

func (r *routed) host(a *attachment) []nlx.Request {
	return []nlx.Request{
		setSysctls(a.host, a.index, routedSettings...),
		setAlias(a.host, a.index, a.alias),
		setUp(a.host, a.index),
		setNeighbour(a.host, a.index, a.spec.Addr, a.spec.MAC),
		addRoute(a.host, hostRoute(a.index, a.spec.Addr, RoutedGateway), nil),
	}
}

// hostRoute is the route to one address on a link. A zero src leaves the source to the kernel.
func hostRoute(index int, a, src netip.Addr) *netlink.Route {
	return &netlink.Route{LinkIndex: index, Dst: nlx.IPNet(netip.PrefixFrom(a, a.BitLen())), Src: src.AsSlice(), Scope: netlink.SCOPE_LINK, Protocol: protocol}
}

func (r *routed) refused(a *attachment, err error) error {
	switch {
	case errors.Is(err, unix.EEXIST): // only a route can be
		return fmt.Errorf("%w: %s", ErrHostRoute, a.spec.Addr)
	case errors.Is(err, unix.EINVAL): // a route from an address that the host has lost
		r.known.Store(false)
	}
	return err
}

func (r *routed) guest(a *attachment, dst netip.Prefix) []nlx.Request {
	viaGateway := func(dst netip.Prefix) *netlink.Route {
		return &netlink.Route{LinkIndex: a.peer, Dst: nlx.IPNet(dst), Gw: RoutedGateway.AsSlice(), Flags: unix.RTNH_F_ONLINK, Protocol: protocol}
	}
	requests := []nlx.Request{
		addAddr(a.guest, a.peer, netip.PrefixFrom(a.spec.Addr, 32)),
		setUp(a.guest, a.peer),
		setUp(a.guest, loIndex),
		setNeighbour(a.guest, a.peer, RoutedGateway, hostMACFor(a.spec.Addr)),
	}
	if a.spec.DefaultRoute && a.home.apart {
		// Another network of the container may have a route to all of the cluster.
		requests = append(requests, addRoute(a.guest, viaGateway(a.home.network), unix.EEXIST))
	}
	if dns := a.n.cfg.Gateway; dns != RoutedGateway {
		// The DNS server listens at the bridge's address, and another network may take the default route.
		requests = append(requests, addRoute(a.guest, viaGateway(netip.PrefixFrom(dns, dns.BitLen())), unix.EEXIST))
	}
	if !a.spec.DefaultRoute {
		// The host's address leads back to it. A route that another network of the
		// container has to it is left alone.
		requests = append(requests, addRoute(a.guest, hostRoute(a.peer, RoutedGateway, netip.Addr{}), unix.EEXIST))
	}
	return append(requests, addRoute(a.guest, viaGateway(dst), nil))
}

func (r *routed) entered(*attachment) error { return nil }

func (r *routed) want(p port) portWant {
	want := portWant{alias: p.alias, mac: hostMACFor(p.Addr), mtu: p.mtu, settings: routedSettings}
	if want.loopback = len(r.n.publisher().Ports(p.Addr)) > 0; want.loopback {
		want.settings = slices.Clone(want.settings)
		want.settings[len(want.settings)-1].Value = 1 // ConfRouteLocalnet
	}
	return want
}

// forget has nothing to do: neighbours go with the link.
func (r *routed) forget(*nlx.Conn, []netip.Addr) error { return nil }

func (r *routed) notice(w *watch, typ uint16, body []byte) (done bool) {
	switch typ {
	case unix.RTM_DELADDR:
		if nl.DeserializeIfAddrmsg(body).Index == loIndex { // it may be the gateway
			w.note(func(s *news) { s.shared = true })
		}
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		route, ok := nlx.ParseRoute(body)
		if !ok || route.Default() {
			return false
		}
		r.route(w, typ, route)
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		if e, err := netlink.NeighDeserialize(body); err == nil && e.Family == unix.AF_INET {
			r.neighbour(w, typ, e)
		}
	case unix.RTM_NEWNETCONF:
		index, _ := nlx.ParseNetconf(body)
		if p, ok := r.n.table.at(index); ok {
			w.suspect(p)
		}
	default:
		return false
	}
	return true
}

func (r *routed) route(w *watch, typ uint16, route nlx.Route) {
	if route.Type == unix.RTN_UNREACHABLE && typ == unix.RTM_DELROUTE && route.Protocol == protocol && slices.Contains(r.subnets(), route.Dst) {
		w.note(func(s *news) { s.shared = true })
	}
	if route.Dst.Bits() < 32 {
		return
	}
	p, ok := r.n.table.holder(route.Dst.Addr())
	if ok && (typ == unix.RTM_DELROUTE || !routeRight(p, route)) {
		w.suspect(p)
	}
}

func (r *routed) neighbour(w *watch, typ uint16, e *netlink.Neigh) {
	p, ok := r.n.table.at(e.LinkIndex)
	if ok && nlx.IP(e.IP) == p.Addr && (typ == unix.RTM_DELNEIGH || !neighbourRight(p, e)) {
		w.suspect(p)
	}
}

// routeRight reports whether a route to a port's address is the one that it needs.
func routeRight(p port, r nlx.Route) bool {
	return r.Type == unix.RTN_UNICAST && r.Protocol == protocol && r.Index == p.HostIndex && !r.Via.IsValid() && r.Src == RoutedGateway
}

func neighbourRight(p port, e *netlink.Neigh) bool {
	return e.State == unix.NUD_PERMANENT && (p.MAC == nil || bytes.Equal(e.HardwareAddr, p.MAC))
}

// sides name addresses, since other programs have routed links of such names, too.
// iptables matches a link's group only with another kernel module.
// However many networks lie in the cluster's prefix, they are one side.
func (r *routed) sides() (out []side) {
	const link = hostPrefix + "+"
	c, others := r.n.cfg, r.n.realms.Load()
	if within := len(others.all) - len(others.elsewhere()); within > 0 {
		out = append(out, side{link, c.Network})
	} else if r.n.routed() {
		out = append(out, side{link, c.Subnet})
	}
	for _, p := range others.elsewhere() {
		out = append(out, side{link, p})
	}
	return out
}

// settleMode looks, once, whether the kernel has endpoints of the other mode, and
// removes what that mode has left if it has none.
func (n *Network) settleMode(ctx context.Context) error {
	if n.alone.Load() {
		return nil
	}
	if err := n.discardSavedOnce(); err != nil {
		return err
	}
	c, err := n.conn()
	if err != nil {
		return err
	}
	defer n.release(c)
	links, err := n.scan(ctx, c)
	if err != nil {
		return err
	}
	others := 0
	for _, l := range links {
		if p, ok := portOf(l); ok && !p.Apart && p.Routed != n.routed() {
			others++
		}
	}
	if others > 0 {
		return fmt.Errorf("%w: %d, and the mode is to be %s", ErrOtherMode, others, n.cfg.Mode)
	}
	if err := errors.Join(n.recall(), n.recallNodeAddrs()); err != nil {
		return err
	}
	if err := n.layout.leave(c, links); err != nil {
		return err
	}
	n.alone.Store(true)
	return nil
}
