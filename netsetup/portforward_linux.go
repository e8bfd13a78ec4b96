package netsetup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/uplinks"
)

// portForwards maintains the nftables rules and reply routes for forwarded ports. The rules and routes depend on the
// host's interfaces, so they are updated as part of forwarding.sync.
type portForwards struct {
	*env
	filters *filters
	wanted  atomic.Pointer[portforward.Spec]
	applied atomic.Pointer[PortForwardState] // nil before the first sync
}

// PortForwardState describes the forwarded ports that are applied in the kernel.
type PortForwardState struct {
	Spec portforward.Spec // empty if the rules could not be written
	Host portforward.Host
	Err  error
}

// SetPortForwards replaces this node's forwarded ports, and ends the connections that are no longer allowed. It is
// cheap when nothing changes. After an error, the audit retries.
//
// Make the first call before Ensure, or Ensure will remove the previous agent's forwarded ports. Such an early call
// only stores s for Ensure to apply.
func (n *Network) SetPortForwards(ctx context.Context, s portforward.Spec) error {
	pf := n.forwarding.ports
	var errs []error
	for _, l := range s.Listeners {
		errs = append(errs, n.fast.refresh(l.Addr, l.Ports.Ports()))
	}
	for _, t := range s.Targets {
		errs = append(errs, n.fast.refresh(t.Addr, t.Ports.Ports()))
	}
	same := reflect.DeepEqual(loadOrZero(&pf.wanted), s)
	pf.wanted.Store(&s)
	if n.modeChecked.Load() && (!same || n.PortForwards().Err != nil) {
		errs = append(errs, n.forwarding.sync(ctx), n.iptables.sync(ctx), n.exposeForwarded(s), pf.forgetStale())
	}
	return errors.Join(append(errs, n.PortForwards().Err)...)
}

// PortForwards returns the result of the last attempt to apply the forwarded ports. It makes no system call.
func (n *Network) PortForwards() PortForwardState { return loadOrZero(&n.forwarding.ports.applied) }

// ReplyingAddress returns the address from which a container can reply to TCP clients outside the cluster. The
// container is identified by its leased addresses.
//
// For a Docker container, the result is the Docker-assigned address of the interface that carries the default route.
// The result is zero if that interface is not in a Stellar network.
func (n *Network) ReplyingAddress(leases []netip.Addr) netip.Addr {
	ports := n.docker.state.Load().ports
	for _, lease := range leases {
		i := slices.IndexFunc(ports, func(p dockerPort) bool { return p.Addr == lease })
		if _, attached := n.table.byAddress(lease); i < 0 && attached {
			return lease
		}
		if i >= 0 && ports[i].bridge != 0 && !ports[i].side {
			return ports[i].DockerAddr
		}
	}
	return netip.Addr{}
}

// sync installs the reply routes and rules for the forwarded ports, and returns the routes. The caller must hold
// syncMu.
//
// Errors are stored in pf.applied instead of being returned, because they affect only forwarded ports. If a change to
// the ports cannot be applied, all forwarded ports are closed and their connections end.
func (pf *portForwards) sync(c *nlx.Conn, h *hostState) []portforward.ReplyRoute {
	before := pf.applied.Load()
	now := &PortForwardState{Spec: loadOrZero(&pf.wanted)}
	alreadyCleared := before != nil && before.Spec.Empty() && before.Err == nil
	if now.Spec.Empty() && alreadyCleared {
		return nil
	}
	var replies []portforward.ReplyRoute
	all, err := c.AllRoutes()
	switch {
	case err == nil:
		now.Host = pf.observe(c, h, all, now.Spec)
		replies = portforward.ReplyRoutes(now.Spec, now.Host)
		now.Host.RouteErrors, err = syncReplyRoutes(c, all, replies)
	case before != nil && !before.Spec.Empty(): // The dump may have been interrupted, so reuse the last observation.
		now.Host = before.Host
		replies = portforward.ReplyRoutes(now.Spec, now.Host)
	default: // Leave the current rules unchanged.
		pf.applied.Store(&PortForwardState{Err: fmt.Errorf("forwarded ports: %w", err)})
		return nil
	}
	if err = errors.Join(err, pf.writeRules(now), pf.syncLocalnet(c, h.Links, now)); err != nil {
		now.Err = fmt.Errorf("forwarded ports: %w", err)
	}
	if !reflect.DeepEqual(loadOrZero(&pf.applied).Spec, now.Spec) {
		defer pf.filters.staleForwardedFlows.Store(true)
	}
	pf.applied.Store(now)
	return replies
}

// writeRules installs the nftables rules for s.
//
// If the kernel rejects a change to the ports, the old rules could leave a removed port open. In that case, writeRules
// closes all forwarded ports and clears s.Spec. Only the tunnel's source filter remains.
func (pf *portForwards) writeRules(s *PortForwardState) error {
	var inForce bool // The kernel has these ports already, so an error cannot leave a removed port open.
	write := func(spec portforward.Spec) error {
		return pf.filters.rules.Update(func(node *noderules.Node) {
			inForce = reflect.DeepEqual(node.Forwards.Spec, spec)
			node.Forwards = noderules.Forwards{Spec: spec, Host: s.Host}
		})
	}
	err := write(s.Spec)
	if err == nil || inForce || s.Spec.Empty() {
		return err
	}
	s.Spec = portforward.Spec{}
	return errors.Join(err, write(portforward.Spec{GuardTunnel: pf.cfg.Tunnel != ""}))
}

// observe collects the host's properties on which the rules depend. routes must cover all routing tables.
func (pf *portForwards) observe(c *nlx.Conn, h *hostState, routes []nlx.TableRoute, s portforward.Spec) portforward.Host {
	networks := pf.filters.networks.Load()
	out := portforward.Host{
		Gateway: pf.cfg.Gateway, Group: noderules.EncodedLinkGroup(), Uplinks: uplinks.Names(h.uplinks), Tunnel: portforward.NextHop{Link: pf.cfg.Tunnel},
		NextHops: map[netip.Addr]portforward.NextHop{},
	}
	if s.Empty() {
		return out
	}
	out.Transit, out.Cluster = portforward.TransitAddress(pf.cfg.Subnet), append(networks.outside(), networks.clusterRange())
	if pf.cfg.DNS {
		out.DNS = pf.cfg.Gateway
	}
	if i := slices.IndexFunc(h.Links, func(l nlx.Link) bool { return l.Name == pf.cfg.Tunnel && l.Up() }); i >= 0 {
		out.Tunnel.Index = h.Links[i].Index
	}
	for _, a := range h.Addrs {
		out.LAN = append(out.LAN, a.Prefix.Masked())
	}
	for _, r := range routes {
		foreignUnicast := r.Type == unix.RTN_UNICAST && r.Protocol != protocol
		if foreignUnicast && publish.IsPrivate(r.Dst.Addr()) && publish.IsPrivate(netipx.PrefixLastIP(r.Dst)) {
			out.LAN = append(out.LAN, r.Dst)
		}
	}
	out.LAN = noderules.Outermost(out.LAN)
	for _, via := range viasOf(s) {
		if hop, ok := pf.nextHop(c, h, via); ok {
			out.NextHops[via] = hop
		}
	}
	return out
}

// viasOf returns the addresses of the nodes with which this node exchanges forwarded traffic outside the tunnel.
func viasOf(s portforward.Spec) (all []netip.Addr) {
	for _, l := range s.Listeners {
		all = append(all, l.Via)
	}
	for _, t := range s.Targets {
		all = append(all, t.Via)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(all), func(a netip.Addr) bool { return !a.IsValid() })
}

// nextHop finds the link and MAC address of an adjacent node.
//
// If the kernel has no neighbour entry for the node, nextHop reuses the previous MAC address, which may be outdated. It
// does not stay outdated for long, because the regular probes between nodes make the kernel resolve the address again.
func (pf *portForwards) nextHop(c *nlx.Conn, h *hostState, via netip.Addr) (hop portforward.NextHop, ok bool) {
	route, err := c.LookupNextHop(via)
	i := slices.IndexFunc(h.Links, func(l nlx.Link) bool { return l.Index == route.Index })
	onLink := err == nil && route.Err == nil && !route.Routed
	if !onLink || i < 0 {
		return hop, false
	}
	link := h.Links[i]
	hop = portforward.NextHop{Link: link.Name, Index: link.Index, Ethernet: link.EncapType == "ether", MAC: loadOrZero(&pf.applied).Host.NextHops[via].MAC}
	if i := slices.IndexFunc(h.Addrs, func(a nlx.Addr) bool { return a.Index == link.Index && a.Prefix.Contains(via) }); i >= 0 {
		hop.Prefix = h.Addrs[i].Prefix.Masked()
	}
	if neighbour, err := c.NeighGet(link.Index, via); err == nil && len(neighbour.HardwareAddr) > 0 {
		hop.MAC = neighbour.HardwareAddr
	}
	return hop, true
}

// nextHopMACChanged reports whether a neighbour entry shows that a next hop has a new MAC address. It considers only
// the next hops that forwarded ports use, and makes no system call.
func (pf *portForwards) nextHopMACChanged(e *netlink.Neigh) bool {
	hop, known := loadOrZero(&pf.applied).Host.NextHops[nlx.IP(e.IP)]
	isNextHop := known && hop.Index == e.LinkIndex
	return isNextHop && len(e.HardwareAddr) > 0 && !bytes.Equal(hop.MAC, e.HardwareAddr)
}

// syncReplyRoutes adds the missing reply routes and deletes the unwanted ones. It continues after an error. The returned
// map has the error for each route that could not be added, keyed by routing table.
func syncReplyRoutes(c *nlx.Conn, all []nlx.TableRoute, wanted []portforward.ReplyRoute) (map[uint32]error, error) {
	inTable := func(r nlx.TableRoute) *netlink.Route {
		route := r.Netlink()
		route.Table = int(r.Table)
		return route
	}
	var errs []error
	failed := map[uint32]error{}
	for _, w := range wanted {
		if slices.Contains(all, w.Route()) {
			continue
		}
		if err := c.RouteReplace(inTable(w.Route())); err != nil {
			failed[w.Table] = fmt.Errorf("add the reply route by %s: %w", w.Link, err)
			errs = append(errs, failed[w.Table])
		}
	}
	for _, r := range all {
		isReplyRoute := r.Protocol == protocol && portforward.IsReplyTable(r.Table)
		if isReplyRoute && !slices.ContainsFunc(wanted, func(w portforward.ReplyRoute) bool { return w.Table == r.Table }) {
			errs = append(errs, ignoreErrno(c.RouteDel(inTable(r)), unix.ESRCH))
		}
	}
	return failed, errors.Join(errs...)
}

// remotes returns a /32 for each node that receives forwarded connections from this node. The /32 is that node's
// transit address, which is the last address of its default subnet.
func (pf *portForwards) remotes() (prefixes []netip.Prefix) {
	for _, a := range loadOrZero(&pf.applied).Spec.Remotes() {
		prefixes = append(prefixes, single(a))
	}
	return prefixes
}

// forgetStale deletes the conntrack entries that the forwarded ports no longer allow. It does nothing unless
// staleForwardedFlows is set.
func (pf *portForwards) forgetStale() error {
	if !pf.filters.staleForwardedFlows.Swap(false) {
		return nil
	}
	state, addrs := loadOrZero(&pf.applied), []nlx.Addr(nil)
	err := pf.withConn(func(c *nlx.Conn) (err error) { addrs, err = c.Addrs(); return err })
	isOwn := func(a netip.Addr) bool {
		return slices.ContainsFunc(addrs, func(own nlx.Addr) bool { return own.Prefix.Addr() == a })
	}
	c, dialErr := nlx.Dial(pf.hostNS(), unix.NETLINK_NETFILTER)
	err = errors.Join(err, dialErr)
	if dialErr == nil {
		defer c.Close()
		_, deleteErr := c.DeleteFlowsIf(func(f nlx.Flow) bool { return state.Spec.Stale(f, state.Host.Transit, isOwn) })
		err = errors.Join(err, deleteErr)
	}
	if err != nil {
		pf.filters.staleForwardedFlows.Store(true)
	}
	return err
}

// cleanup removes all forwarded ports, including their reply routes and route_localnet settings. Open connections to
// these ports end at the next call of forgetStale. The caller must hold syncMu.
func (pf *portForwards) cleanup(c *nlx.Conn, h *hostState) error {
	pf.wanted.Store(nil)
	pf.applied.Store(nil)
	pf.sync(c, h)
	pf.filters.staleForwardedFlows.Store(true)
	return pf.applied.Swap(nil).Err
}
