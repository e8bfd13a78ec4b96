package trace

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

type prefix = netip.Prefix

// Numbers of linux/rtnetlink.h.
const (
	tableLocal = 255
	tableMain  = 254
	typeLocal  = 2 // RTN_LOCAL
	typeAway   = 1 // RTN_UNICAST
	strict     = 1 // of rp_filter
	ourProto   = 147
)

// String writes a route as ip(8) does.
func (r Route) String() string {
	if r.Err != "" {
		return r.Err
	}
	var b strings.Builder
	if r.Type == typeLocal {
		b.WriteString("local ")
	}
	if r.Dst.Bits() == 0 {
		b.WriteString("default")
	} else {
		b.WriteString(r.Dst.String())
	}
	if r.Via.IsValid() {
		fmt.Fprintf(&b, " via %s", r.Via)
	}
	if r.Dev != "" {
		fmt.Fprintf(&b, " dev %s", r.Dev)
	}
	if r.Table != tableMain && r.Table != tableLocal && r.Table != 0 {
		fmt.Fprintf(&b, " table %d", r.Table)
	}
	return b.String()
}

// bad reports whether the kernel does not send packets on by r.
func (r Route) bad() bool { return r.Err != "" || (r.Type != typeAway && r.Type != typeLocal) }

// hostRoute is the host's choice of a next hop, away from this node. It reports
// whether that is the right one.
func (p *path) hostRoute() bool {
	f := p.f
	r := f.Host.Plain
	if f.Local.Kind == api.TraceContainer {
		r = f.Host.Out
	}
	v := p.outsideRoute(r)
	if f.PeerSubnet.IsValid() {
		v = p.peerRoute(r)
	}
	p.add(whatHostRoute, f.Remote.Address.String(), v)
	return v.state == api.TraceOK
}

// peerRoute judges the route to another node's subnet: it must be ours, in the main
// table, by that node.
func (p *path) peerRoute(r Route) verdict {
	f := p.f
	main := f.Host.Main
	leads := func(r Route) bool {
		if f.Tunnel.Device != "" {
			return r.Ours && r.Dev == f.Tunnel.Device
		}
		return r.Ours && r.Via == f.NextHop
	}
	mainRight := !main.bad() && leads(main)
	switch {
	case f.Tunnel.Device == "" && f.Tunnel.Wrong.Code != "" && !f.Router.IsValid(), f.IPv6 && f.Tunnel.Wrong.Code != "": // nothing leads there
		return f.Tunnel.verdict()
	case !r.bad() && r.Table == tableMain && leads(r):
		return fine("%s", r)
	case linkDown(f.Host.Uplink).state == api.TraceBroken && f.Host.Uplink.Name != "" && !mainRight:
		return unknown("no route to %s: %s", f.PeerSubnet, linkDown(f.Host.Uplink).detail)
	case r.Err != "" && f.Local.Kind == api.TraceContainer && f.Host.Forwarding[f.door()] == "0" && mainRight:
		return unknown("IP forwarding is off on %s", f.door())
	case r.Invalid && mainRight && !f.Host.Plain.bad() && f.Host.RPFilter[f.door()] == strict:
		return brokenFix(cause.RPFilter, cause.FixRPFilter(f.door()), "rp_filter rejects the source address %s on %s", f.Local.Address, f.door())
	case !r.bad() && r.Table != tableMain, r.bad() && mainRight:
		return p.byRule(r, f.Remote.Address)
	case f.Tunnel.Device == "" && !f.Host.ToNextHop.bad() && f.Host.ToNextHop.Routed:
		return p.notAdjacent()
	case !main.bad() && !main.Ours && main.Dst.Bits() >= f.PeerSubnet.Bits(), main.bad() && main.Err == "" && !main.Ours && main.Dst.Bits() >= f.PeerSubnet.Bits():
		return broken(cause.RouteForeign, cause.FixForeignRoute(f.PeerSubnet), "another program's route %s overrides %s via %s", main, f.PeerSubnet, f.NextHop)
	case mainRight:
		return p.byRule(r, f.Remote.Address)
	case main.Ours && !main.bad():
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
	to := f.Host.ToNextHop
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
func (p *path) byRule(r Route, containers netip.Addr) verdict {
	f, first := p.f, uint32(math.MaxUint32)
	if len(f.Host.Rules) > 0 {
		first = f.Host.Rules[0].Priority
	}
	fix := cause.FixRuleFrom(f.rangeOf(f.Local.Address), first)
	if containers.IsValid() {
		fix = cause.FixRuleTo(f.rangeOf(containers), first)
	}
	for _, rule := range p.f.Host.Rules {
		if r.Err == "" && rule.Table != r.Table {
			continue
		}
		if r.Err != "" && len(p.f.Host.Rules) > 1 {
			break // which of them refuses is not known
		}
		name := fmt.Sprintf("the policy rule of priority %d (table %d)", rule.Priority, rule.Table)
		return brokenFix(cause.RouteRule, fix, "%s routes %s before the main table is consulted: %s", name, p.f.Remote.Address, r)
	}
	return brokenFix(cause.RouteRule, fix, "a policy rule routes %s before the main table is consulted: %s", p.f.Remote.Address, r)
}

// outsideRoute judges the route to what is no container of the cluster.
func (p *path) outsideRoute(r Route) verdict {
	f := p.f
	switch up := linkDown(f.Host.Uplink); {
	case !r.bad():
		return fine("%s", r)
	case up.state == api.TraceBroken && f.Host.Uplink.Name != "":
		return unknown("no route to %s: %s", f.Remote.Address, up.detail)
	case r.Invalid && !f.Host.Plain.bad() && f.Host.RPFilter[f.door()] == strict:
		return brokenFix(cause.RPFilter, cause.FixRPFilter(f.door()), "rp_filter rejects the source address %s on %s", f.Local.Address, f.door())
	case f.Host.Forwarding[f.door()] != "1" && f.Local.Kind == api.TraceContainer && !f.Host.Plain.bad():
		return unknown("IP forwarding is off")
	case !f.Host.Main.bad():
		return p.byRule(r, netip.Addr{})
	}
	if f.IPv6 {
		return broken(cause.DefaultRoute, "stellar check tells whether the host has lost its default route",
			"the host has no IPv6 uplink: no route to %s", f.Remote.Address)
	}
	return brokenFix(cause.DefaultRoute, cause.FixDefaultRoute(), "the host has no route to %s: %s", f.Remote.Address, r.Err)
}

// linkGone reports whether a host end that is down has taken its route with it.
func linkGone(l Link) bool { return l.Name != "" && (!l.Exists || !l.Up) }

// localRoute is the way between a container and its own host, or another container of
// its host that has a route of its own.
func (p *path) localRoute() {
	f := p.f
	r, want := f.Host.Out, "the host itself"
	switch {
	case f.Local.Kind != api.TraceContainer:
		r, want = f.Host.Plain, f.door()
	case f.Remote.Kind == api.TraceContainer: // each has a route of its own
		want = f.beyond()
	}
	var v verdict
	switch toHost := f.Remote.Kind == api.TraceHost; {
	case toHost && r.Err == "" && r.Type == typeLocal, !toHost && !r.bad() && r.Dev == want:
		v = fine("%s", r)
	case !toHost && linkGone(f.Host.RemoteEnd):
		v = unknown("%s is down", want)
	case f.Local.Kind == api.TraceContainer && f.Host.Forwarding[f.door()] == "0":
		v = unknown("IP forwarding is off on %s", f.door())
	default:
		v = p.toEndpoint(r, want, f.Remote)
	}
	p.add(whatHostRoute, f.Remote.Address.String(), v)
}

// toEndpoint names what has the place of the route to an end on this node: the connected
// one of the bridge, or the container's own.
func (p *path) toEndpoint(r Route, want string, end api.TraceEnd) verdict {
	f := p.f
	byRule := r.Err == "" && r.Table != tableMain && r.Table != tableLocal
	switch {
	case f.IPv6 && end.Kind == api.TraceContainer && !byRule:
		return broken(cause.HostRoute, cause.FixEndpoint(end.String()), "the host's IPv6 route to %s through %s is missing or overridden: %s", end, want, r)
	case f.Routed && end.Kind == api.TraceContainer && want != f.BridgeName && !byRule:
		return broken(cause.HostRoute, cause.FixHostRoute(end.Address, want), "the host's route to %s through %s is missing or overridden: %s", end, want, r)
	case byRule:
		return p.byRule(r, end.Address)
	case r.Err == "" && r.Dst.Bits() > 0 && !r.Ours:
		return broken(cause.RangeOverlap, cause.FixOverlap, "the route %s captures packets meant for %s", r, want)
	case r.Err == "":
		return broken(cause.RouteMissing, cause.FixRestart(), "the route %s does not lead to %s", r, want)
	}
	return broken(cause.RouteMissing, cause.FixRestart(), "no route to %s: %s", f.Subnet, r.Err)
}

// reverse is the host's route to the local end, as a packet from the wire meets it.
func (p *path) reverse(arrival Link, in Route) {
	f := p.f
	back := f.Host.Back
	dev := arrival.Name
	rightIn := in.Err == "" && (in.Type == typeLocal && f.Local.Kind != api.TraceContainer || in.Type == typeAway && in.Dev == f.door())
	rightBack := back.Err == "" && (back.Type == typeLocal && f.Local.Kind != api.TraceContainer || back.Type == typeAway && back.Dev == f.door())
	var v verdict
	switch {
	case dev == "":
		v = unknown("the incoming interface is unknown")
	case rightIn:
		v = fine("%s", in)
	case f.Local.Kind == api.TraceContainer && f.Host.Forwarding[dev] == "0":
		v = unknown("IP forwarding is off on %s", dev)
	case linkDown(arrival).state == api.TraceBroken:
		v = unknown("%s is down", dev)
	case rightBack && (in.Invalid || in.Err != "") && f.Host.RPFilter[dev] == strict:
		v = brokenFix(cause.RPFilter, cause.FixRPFilter(dev),
			"rp_filter is strict on %s, but the route back to %s uses %s, so its packets are dropped", dev, f.Remote.Address, orNothing(f.Host.Plain.Dev))
	case rightBack && in.Invalid:
		v = broken(cause.RangeOverlap, cause.FixOverlap, "the kernel rejects the source address %s on %s: %s", f.Remote.Address, dev, in.Err)
	case rightBack:
		v = p.byRule(in, f.Local.Address)
	case f.Routed && f.Local.Kind == api.TraceContainer && linkGone(f.Host.HostEnd):
		v = unknown("%s is down", f.Host.HostEnd.Name)
	default:
		v = p.toEndpoint(back, f.door(), f.Local)
	}
	p.add(whatReverse, f.Local.Address.String(), v)
}

// nextHop is the neighbour that packets are sent to, if the route is right.
func (p *path) nextHop(right bool) {
	f, h := p.f, p.f.Host
	if f.Tunnel.Device != "" {
		p.add(whatTunnel, f.Remote.Node, f.Tunnel.verdict())
		return
	}
	subject := h.HopAddr.String()
	switch {
	case h.HopAddr == f.Router:
		subject = "router " + f.Router.String()
	case h.HopAddr == f.NextHop && f.Remote.Node != "":
		subject = f.Remote.Node
	}
	if !h.HopAddr.IsValid() || !right {
		p.add(whatNextHop, orNothing(""), unknown("not checked, because the route is wrong"))
		return
	}
	v := hop(h.HopAddr, h.Uplink.Name, h.Hop, h.Answers, h.Asked)
	if v.code == cause.PeerUnreachable && subject == f.Remote.Node {
		v.fix.Text = cause.FixPeer(subject)
	}
	if linkDown(h.Uplink).state == api.TraceBroken {
		v = unknown("no %s request for %s: %s is down", resolution(h.HopAddr), h.HopAddr, h.Uplink.Name)
	}
	if h.HopAddr == f.Router && v.state == api.TraceOK && f.Tunnel.Wrong.Code != "" {
		v = f.Tunnel.verdict()
	}
	p.add(whatNextHop, subject, v)
}

// hop judges a neighbour by the kernel's entry and by who answers for the address.
// Whether it is the right one only the peer can say: see Join.
func hop(a netip.Addr, dev string, n Neigh, answers []string, asked bool) verdict {
	clear := cause.FixNeighbour(a, dev)
	list := strings.Join(answers, ", ")
	switch {
	case n.Permanent && len(answers) > 0 && !slices.Contains(answers, n.MAC):
		return broken(cause.Neighbour, clear, "the static neighbour entry for %s is %s (%s), but %s answers ARP for it", a, n.MAC, n.State, list)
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
