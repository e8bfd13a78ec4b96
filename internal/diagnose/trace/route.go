package trace

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// hostRoute is the host's choice of a next hop, away from this node. It reports
// whether that is the right one.
func (p *path) hostRoute() bool {
	f := p.f
	r := f.outRoute()
	v := p.outsideRoute(r)
	if f.PeerSubnet.IsValid() {
		v = p.peerRoute(r)
	}
	p.add(whatHostRoute, f.Remote.Address.String(), v)
	return v.state == api.TraceOK
}

// peerRoute judges the route to another node's subnet: it must be ours, in the main
// table, by that node.
func (p *path) peerRoute(r host.Route) verdict {
	f := p.f
	main := f.Host.MainRoute(f.Remote.Address)
	leads := func(r host.Route) bool {
		if f.Tunnel.Device != "" {
			return r.Ours() && r.Dev == f.Tunnel.Device
		}
		return r.Ours() && r.Via == f.NextHop
	}
	mainRight := main.Usable() && leads(main)
	switch {
	case f.Tunnel.Device == "" && f.Tunnel.Wrong.Code != "" && !f.Router.IsValid(), f.IPv6 && f.Tunnel.Wrong.Code != "": // nothing leads there
		return f.Tunnel.verdict()
	case r.Usable() && r.Table == unix.RT_TABLE_MAIN && leads(r):
		return fine("%s", r)
	case linkDown(f.Uplink()).state == api.TraceBroken && f.Uplink().Name != "" && !mainRight:
		return unknown("no route to %s: %s", f.PeerSubnet, linkDown(f.Uplink()).detail)
	case r.Err != nil && f.Local.Kind == api.TraceContainer && f.Host.ForwardingOff(f.gatewayDev()) && mainRight:
		return unknown("IP forwarding is off on %s", f.gatewayDev())
	case r.Invalid() && mainRight && f.Host.RouteTo(f.Remote.Address).Usable() && f.Host.StrictRPFilter(f.gatewayDev()):
		return brokenFix(cause.RPFilter, cause.FixRPFilter(f.gatewayDev()), "rp_filter rejects the source address %s on %s", f.Local.Address, f.gatewayDev())
	case r.Usable() && r.Table != unix.RT_TABLE_MAIN, !r.Usable() && mainRight:
		return p.byRule(r, f.Remote.Address)
	case f.Tunnel.Device == "" && f.Host.RouteToNextHop(f.NextHop).Usable() && f.Host.RouteToNextHop(f.NextHop).Routed:
		return p.notAdjacent()
	case main.Usable() && !main.Ours() && main.Dst.Bits() >= f.PeerSubnet.Bits(), !main.Usable() && main.Err == nil && !main.Ours() && main.Dst.Bits() >= f.PeerSubnet.Bits():
		return broken(cause.RouteForeign, cause.FixForeignRoute(f.PeerSubnet), "another program's route %s overrides %s via %s", main, f.PeerSubnet, f.NextHop)
	case mainRight:
		return p.byRule(r, f.Remote.Address)
	case main.Ours() && main.Usable():
		return broken(cause.RouteMissing, cause.FixRoutes, "the route to %s goes via %s, but node %s now has the address %s", main.Dst, main.Via, f.Remote.Node, f.NextHop)
	}
	return broken(cause.RouteMissing, cause.FixRoutes, "no route to %s, the subnet of node %s", f.PeerSubnet, f.Remote.Node)
}

// verdict says whether the other end answers.
func (t Tunnel) verdict() verdict {
	if t.Wrong.Code != "" {
		return brokenFix(t.Wrong.Code, t.Wrong.Fix(), "%s", t.Wrong.Message)
	}
	if t.Relay != "" {
		return fine("WireGuard through the relay %s; the peer answers", t.Relay)
	}
	return fine("WireGuard; the peer answers")
}

func (p *path) notAdjacent() verdict {
	f := p.f
	to := f.Host.RouteToNextHop(f.NextHop)
	if f.Router.IsValid() {
		return broken(cause.NotAdjacent, cause.FixRouterNotAdjacent(f.Router), "the router %s for node %s is not on a local link: %s", f.Router, f.Remote.Node, to)
	}
	return broken(cause.NotAdjacent, cause.FixNotAdjacent(f.NextHop), "node %s (%s) is behind a router: %s; it must be on the same link", f.Remote.Node, f.NextHop, to)
}

// rangeOf returns the range of the network, or else the subnet, that has a container's address.
func (f *Facts) rangeOf(a netip.Addr) netip.Prefix {
	if f.Network.Contains(a) {
		return f.Network
	}
	return f.Subnet
}

// byRule names the policy rule that leads past the main table, for packets to an address of the cluster
// or, if that is zero, to the outside.
func (p *path) byRule(r host.Route, containers netip.Addr) verdict {
	f, first := p.f, uint32(math.MaxUint32)
	rules := slices.DeleteFunc(slices.Clone(f.Host.Rules), func(rule nlx.PolicyRule) bool {
		return rule.Table >= unix.RT_TABLE_DEFAULT && rule.Table <= unix.RT_TABLE_LOCAL || rule.Protocol == routes.Protocol
	})
	if len(rules) > 0 {
		first = rules[0].Priority
	}
	fix := cause.FixRuleFrom(f.rangeOf(f.Local.Address), first)
	if containers.IsValid() {
		fix = cause.FixRuleTo(f.rangeOf(containers), first)
	}
	for _, rule := range rules {
		if r.Err == nil && rule.Table != r.Table {
			continue
		}
		if r.Err != nil && len(rules) > 1 {
			break // which of them refuses is not known
		}
		name := fmt.Sprintf("the policy rule of priority %d (table %d)", rule.Priority, rule.Table)
		return brokenFix(cause.RouteRule, fix, "%s routes %s before the main table is consulted: %s", name, p.f.Remote.Address, r)
	}
	return brokenFix(cause.RouteRule, fix, "a policy rule routes %s before the main table is consulted: %s", p.f.Remote.Address, r)
}

// outsideRoute judges the route to what is no container of the cluster.
func (p *path) outsideRoute(r host.Route) verdict {
	f := p.f
	switch up := linkDown(f.Uplink()); {
	case r.Usable():
		return fine("%s", r)
	case up.state == api.TraceBroken && f.Uplink().Name != "":
		return unknown("no route to %s: %s", f.Remote.Address, up.detail)
	case r.Invalid() && f.Host.RouteTo(f.Remote.Address).Usable() && f.Host.StrictRPFilter(f.gatewayDev()):
		return brokenFix(cause.RPFilter, cause.FixRPFilter(f.gatewayDev()), "rp_filter rejects the source address %s on %s", f.Local.Address, f.gatewayDev())
	case f.Host.ForwardingOff(f.gatewayDev()) && f.Local.Kind == api.TraceContainer && f.Host.RouteTo(f.Remote.Address).Usable():
		return unknown("IP forwarding is off")
	case f.Host.MainRoute(f.Remote.Address).Usable():
		return p.byRule(r, netip.Addr{})
	}
	if f.IPv6 {
		return broken(cause.DefaultRoute, "stellar check tells whether the host has lost its default route",
			"the host has no IPv6 uplink: no route to %s", f.Remote.Address)
	}
	return brokenFix(cause.DefaultRoute, cause.FixDefaultRoute(), "the host has no route to %s: %s", f.Remote.Address, r.Err)
}

// linkGone reports whether a host end that is down has taken its route with it.
func linkGone(l nlx.Link) bool { return l.Name != "" && !l.Up() }

// localRoute is the way between a container and its own host, or another container of
// its host that has a route of its own.
func (p *path) localRoute() {
	f := p.f
	r, want := f.outRoute(), "the host itself"
	switch {
	case f.Local.Kind != api.TraceContainer:
		r, want = f.Host.RouteTo(f.Remote.Address), f.gatewayDev()
	case f.Remote.Kind == api.TraceContainer: // each has a route of its own
		want = f.outDev()
	}
	var v verdict
	switch toHost := f.Remote.Kind == api.TraceHost; {
	case toHost && r.Err == nil && r.Type == unix.RTN_LOCAL, !toHost && r.Usable() && r.Dev == want:
		v = fine("%s", r)
	case !toHost && linkGone(f.link(f.RemoteIfname)):
		v = unknown("%s is down", want)
	case f.Local.Kind == api.TraceContainer && f.Host.ForwardingOff(f.gatewayDev()):
		v = unknown("IP forwarding is off on %s", f.gatewayDev())
	default:
		v = p.wrongRouteToContainer(r, want, f.Remote)
	}
	p.add(whatHostRoute, f.Remote.Address.String(), v)
}

// reverse is the host's route to the local end, as a packet from the wire meets it.
func (p *path) reverse(arrival nlx.Link, in host.Route) {
	f := p.f
	back := f.Host.RouteTo(f.Local.Address)
	dev := arrival.Name
	rightIn := in.Err == nil && (in.Type == unix.RTN_LOCAL && f.Local.Kind != api.TraceContainer || in.Type == unix.RTN_UNICAST && in.Dev == f.gatewayDev())
	rightBack := back.Err == nil && (back.Type == unix.RTN_LOCAL && f.Local.Kind != api.TraceContainer || back.Type == unix.RTN_UNICAST && back.Dev == f.gatewayDev())
	var v verdict
	switch {
	case dev == "":
		v = unknown("the incoming interface is unknown")
	case rightIn:
		v = fine("%s", in)
	case f.Local.Kind == api.TraceContainer && f.Host.ForwardingOff(dev):
		v = unknown("IP forwarding is off on %s", dev)
	case linkDown(arrival).state == api.TraceBroken:
		v = unknown("%s is down", dev)
	case rightBack && (in.Invalid() || in.Err != nil) && f.Host.StrictRPFilter(dev):
		v = brokenFix(cause.RPFilter, cause.FixRPFilter(dev),
			"rp_filter is strict on %s, but the route back to %s uses %s, so its packets are dropped", dev, f.Remote.Address, orNothing(f.Host.RouteTo(f.Remote.Address).Dev))
	case rightBack && in.Invalid():
		v = broken(cause.RangeOverlap, cause.FixOverlap, "the kernel rejects the source address %s on %s: %s", f.Remote.Address, dev, in.Err)
	case rightBack:
		v = p.byRule(in, f.Local.Address)
	case f.Routed && f.Local.Kind == api.TraceContainer && linkGone(f.link(f.HostIfname)):
		v = unknown("%s is down", f.HostIfname)
	default:
		v = p.wrongRouteToContainer(back, f.gatewayDev(), f.Local)
	}
	p.add(whatReverse, f.Local.Address.String(), v)
}

// nextHop is the neighbour that packets are sent to, if the route is right.
func (p *path) nextHop(right bool) {
	f, addr, uplink := p.f, p.f.nextHopAddr(), p.f.Uplink()
	if f.Tunnel.Device != "" {
		p.add(whatTunnel, f.Remote.Node, f.Tunnel.verdict())
		return
	}
	subject := addr.String()
	switch {
	case addr == f.Router:
		subject = "router " + f.Router.String()
	case addr == f.NextHop && f.Remote.Node != "":
		subject = f.Remote.Node
	}
	if !addr.IsValid() || !right {
		p.add(whatNextHop, orNothing(""), unknown("not checked, because the route is wrong"))
		return
	}
	v := hop(addr, uplink.Name, f.Host.Neighbour(uplink.Name, addr), f.Answers, f.Asked)
	if v.code == cause.PeerUnreachable && subject == f.Remote.Node {
		v.fix.Text = cause.FixPeer(subject)
	}
	if linkDown(uplink).state == api.TraceBroken {
		v = unknown("no %s request for %s: %s is down", resolution(addr), addr, uplink.Name)
	}
	if addr == f.Router && v.state == api.TraceOK && f.Tunnel.Wrong.Code != "" {
		v = f.Tunnel.verdict()
	}
	p.add(whatNextHop, subject, v)
}

// hop judges a neighbour by the kernel's entry and by who answers for the address.
// Whether it is the right one only the peer can say: see Join.
func hop(a netip.Addr, dev string, n host.Neighbour, answers []string, asked bool) verdict {
	clear := cause.FixNeighbour(a, dev)
	list := strings.Join(answers, ", ")
	switch {
	case n.Permanent && len(answers) > 0 && !slices.Contains(answers, n.MAC):
		return broken(cause.Neighbour, clear, "the static neighbour entry for %s is %s, but %s answers ARP for it", a, n.MAC, list)
	case n.MAC == "" && asked && len(answers) == 0, !asked && n.Failed:
		return broken(cause.PeerUnreachable, "ping "+a.String(), "%s does not answer %s on %s: the machine is off or on another link", a, resolution(a), dev)
	case len(answers) > 1:
		return doubt(cause.AddressDuplicate, cause.FixDuplicate(a, dev), "%d MAC addresses answer ARP for %s: %s", len(answers), a, list)
	case n.MAC != "" && len(answers) > 0 && !slices.Contains(answers, n.MAC):
		return doubt(cause.AddressDuplicate, cause.FixDuplicate(a, dev), "the neighbour entry for %s is %s, but %s answers ARP for it", a, n.MAC, list)
	case n.MAC == "" && len(answers) > 0:
		return fine("%s at %s", a, answers[0])
	case n.MAC == "":
		return fine("%s, no neighbour entry yet", a)
	}
	return fine("%s at %s", a, n.MAC)
}
