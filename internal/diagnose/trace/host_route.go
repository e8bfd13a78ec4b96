package trace

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// hostRoute adds the hop for the host's route to another machine, and reports whether the route is right.
func (p *path) hostRoute() bool {
	f := p.f
	rule := f.outsideRouteState
	if f.PeerSubnet.IsValid() {
		rule = f.peerRouteState
	}
	v := rule(f.outRoute())
	p.add(whatHostRoute, f.Remote.Address.String(), v)
	return v.state == api.TraceOK
}

// leadsToPeer reports whether a route takes packets to the node of the remote end.
func (f *Facts) leadsToPeer(r host.Route) bool {
	if f.Tunnel.Device != "" {
		return r.Usable() && r.Dev == f.Tunnel.Device
	}
	return r.Usable() && r.Via.IsValid() && r.Via == f.NextHop
}

func (f *Facts) peerRouteState(r host.Route) verdict {
	hasOwnHop := (f.Tunnel.Device != "" || f.Router.IsValid()) && !f.IPv6
	switch uplink := f.Uplink(); {
	case f.Tunnel.Problem.Code != "" && !hasOwnHop: // No path leads to the node.
		return f.Tunnel.verdict()
	case f.leadsToPeer(r):
		return fine("%s", r)
	case f.leadsToPeer(f.Host.MainRoute(f.Remote.Address)):
		return f.mainTableIgnored(r).about(f.PeerSubnet.String())
	case uplink.Name != "" && !uplink.Running():
		return unknown("no route to %s: %s", f.PeerSubnet, uplinkState(uplink).detail)
	}
	noRoute := broken(cause.RouteMissing, cause.FixRoutes,
		"no route to %s leads to node %s: %s", f.PeerSubnet, f.Remote.Node, r)
	return worst(f.routeState(f.PeerRoute), noRoute).traceOnly() // check reports all routes through HostRouteFindings.
}

// HostRouteFindings evaluates the states of the routes that the cluster's state requires.
func HostRouteFindings(f *Facts, all []routes.Status) []api.CheckFinding {
	p := &path{f: f}
	for _, r := range all {
		p.add(whatHostRoute, r.Destination.String(), f.routeState(r))
	}
	return p.findings
}

// routeState explains the state in which package routes has found a route.
func (f *Facts) routeState(r routes.Status) verdict {
	owner, isRouter := "node "+r.Node, r.Path == routes.Router
	if isRouter {
		owner = "the router " + r.Gateway.String()
	}
	switch {
	case r.State == routes.Missing && r.Kind == routes.Unreachable:
		return warning(cause.RouteMissing, f.unlessAgentDown(cause.FixRoutes),
			"the unreachable route for unassigned subnets is missing: %s", r.Reason).asWarning()
	case r.State == routes.Missing:
		return broken(cause.RouteMissing, f.unlessAgentDown(cause.FixRoutes),
			"the route to %s of %s is missing: %s", r.Destination, owner, r.Reason)
	case r.State == routes.Conflict:
		return f.routeConflict(r, fmt.Sprintf("the route to %s of %s: %s", r.Destination, owner, r.Reason))
	case r.State == routes.NotAdjacent && isRouter:
		return broken(cause.NotAdjacent, cause.FixRouterNotAdjacent(r.Gateway), "%s: %s", owner, r.Reason)
	case r.State == routes.NotAdjacent:
		return broken(cause.NotAdjacent, cause.FixNotAdjacent(r.Gateway),
			"%s with %s: %s", owner, r.Destination, r.Reason).about(r.Node)
	}
	return fine("")
}

// routeConflict finds the other programs' routes that override a route, or a part of it.
func (f *Facts) routeConflict(own routes.Status, message string) verdict {
	var deletions []string
	for _, r := range f.Host.Tables {
		isEqual := r.Dst == own.Destination && r.Metric <= own.Metric
		isPart := own.Node != "" && r.Dst.Bits() > own.Destination.Bits() && own.Destination.Overlaps(r.Dst)
		switch {
		case r.Table != unix.RT_TABLE_MAIN || r.Protocol == routes.Protocol:
		case !isEqual && !isPart:
		case r.Type == unix.RTN_UNICAST && !r.Routed: // Deleting the route would cut the host off from that link.
			return broken(cause.RangeOverlap, cause.FixOverlap, "%s", message).about(r.Dst.String())
		default:
			deletions = append(deletions, f.deleteRouteCommand(r.Route))
		}
	}
	if deletions == nil { // The subnet conflicts with another one in the cluster's state.
		return broken(cause.RouteForeign, "stellar route ls", "%s", message)
	}
	fix := cause.Fix{
		Text:   "if nothing needs that route: " + hint.AsRoot(deletions...).String(),
		Caveat: cause.Caveat{Until: "the program that owns the route adds it again", Keep: "remove the route from that program's configuration"},
	}
	return brokenFix(cause.RouteForeign, fix, "%s", message)
}

// deleteRouteCommand names the route's protocol, so that the command cannot delete Stellar's route.
func (f *Facts) deleteRouteCommand(r nlx.Route) string {
	command := "ip route del " + r.Dst.String()
	if r.TOS != 0 {
		command += fmt.Sprintf(" tos %#x", r.TOS)
	}
	if r.Via.IsValid() {
		command += fmt.Sprintf(" via %s dev %s", r.Via, f.Host.LinkName(r.Index))
	}
	return fmt.Sprintf("%s proto %d metric %d", command, r.Protocol, r.Metric)
}

// outsideRouteState evaluates the route to an address that is in no node's subnet.
func (f *Facts) outsideRouteState(r host.Route) verdict {
	switch uplink := f.Uplink(); {
	case r.Usable():
		return fine("%s", r)
	case uplink.Name != "" && !uplink.Running():
		return unknown("no route to %s: %s", f.Remote.Address, uplinkState(uplink).detail)
	case f.Host.MainRoute(f.Remote.Address).Usable():
		return f.mainTableIgnored(r).about(f.Node)
	case f.Host.InternetDev() != "":
		return brokenFix(cause.DefaultRoute, cause.FixDefaultRoute(),
			"the host has no route to %s: %s", f.Remote.Address, r).traceOnly()
	}
	return f.noDefaultRoute().traceOnly() // check reports it through HostDefaultRouteFindings.
}

// HostDefaultRouteFindings reports a missing default route, which a host needs even without containers.
func HostDefaultRouteFindings(f *Facts) []api.CheckFinding {
	p := &path{f: f}
	if f.Host.InternetDev() == "" {
		p.add(whatHostRoute, f.Node, f.noDefaultRoute())
	}
	return p.findings
}

func (f *Facts) noDefaultRoute() verdict {
	if !f.IPv6 {
		return brokenFix(cause.DefaultRoute, cause.FixDefaultRoute(),
			"this host has no default route: its containers reach nothing outside of the cluster").asWarning()
	}
	addr, dev := f.Host.GlobalAddress(f.Uplinks)
	if !addr.IsValid() { // Such a host is healthy.
		return broken(cause.DefaultRoute, "connect by IPv4", "the host has no IPv6 uplink").traceOnly()
	}
	message := fmt.Sprintf("this host has the IPv6 address %s, but no IPv6 default route", addr)
	fix := cause.Fix{Text: "check that the router sends advertisements to " + dev}
	if f.Host.Sysctls.IgnoresRA[dev] {
		message += fmt.Sprintf("; %s ignores router advertisements, because it forwards and has accept_ra=1", dev)
		fix = cause.FixSysctl(strings.Replace(cause.Sysctl(dev, "accept_ra"), "ipv4", "ipv6", 1), 2)
		fix.Text += "; the route returns with the next advertisement"
	}
	return brokenFix(cause.DefaultRoute, fix, "%s", message).asWarning()
}

// mainTableIgnored explains why the kernel chooses r for Local's packets, although the main table has the right route.
func (f *Facts) mainTableIgnored(r host.Route) verdict {
	dev := f.gatewayDev()
	isRejected := f.Local.Kind == api.TraceContainer && !r.Usable()
	switch {
	case isRejected && f.Host.ForwardingOff(dev):
		return unknown("IP forwarding is off on %s", dev)
	case !isRejected || f.Host.RouteTo(f.Local.Address).Dev == dev:
		return f.policyRule(r, f.Remote.Address)
	case r.Invalid() && f.Host.StrictRPFilter(dev): // check reports the wrong route to the container instead.
		return brokenFix(cause.RPFilter, cause.FixRPFilter(dev),
			"rp_filter rejects the source address %s on %s", f.Local.Address, dev).traceOnly()
	}
	return unknown("the host's route back to %s does not use %s", f.Local.Address, cmp.Or(dev, "its interface"))
}

// policyRule names the policy rules that can have led the packets for dst to the route r.
func (f *Facts) policyRule(r host.Route, dst netip.Addr) verdict {
	first := uint32(math.MaxUint32)
	var suspects []string
	for _, rule := range f.Host.Rules {
		const priorityOfMain = 32766
		if rule.Priority == 0 || rule.Priority >= priorityOfMain || rule.Protocol == routes.Protocol {
			continue
		}
		first = min(first, rule.Priority)
		if rule.Table == r.Table || r.Err != nil && rule.Table != unix.RT_TABLE_MAIN {
			suspects = append(suspects, fmt.Sprintf("priority %d", rule.Priority))
		}
	}
	if suspects == nil {
		return broken(cause.RouteRule, "ip rule", "the main table does not decide the route to %s: %s", dst, r).traceOnly()
	}
	fix, effect := cause.FixRuleTo(f.rangeOf(dst), first), "rejects"
	if !f.PeerSubnet.Contains(dst) && !f.rangeOf(dst).Contains(dst) {
		fix = cause.FixRuleFrom(f.rangeOf(f.Local.Address), first)
	}
	if r.Usable() {
		effect = "diverts"
	}
	return brokenFix(cause.RouteRule, fix, "the main table has a route to %s, but a policy rule (%s) %s the packets: %s",
		dst, strings.Join(slices.Compact(suspects), ", "), effect, r)
}

// rangeOf returns the range of the network, or else the subnet, that has a container's address.
func (f *Facts) rangeOf(a netip.Addr) netip.Prefix {
	if f.Network.Contains(a) {
		return f.Network
	}
	return f.Subnet
}

// isDown reports whether the host's end of a veth pair is known and down. The kernel has then removed its route.
func isDown(l nlx.Link) bool { return l.Name != "" && !l.Up() }

// localRoute adds the hop for the route between a container and its host, or between two routed containers of a host.
func (p *path) localRoute() {
	f := p.f
	r, want := f.outRoute(), f.outDev()
	isRight := r.Usable() && r.Dev == want
	switch {
	case f.Local.Kind != api.TraceContainer:
		want = f.gatewayDev()
		isRight = r.Usable() && r.Dev == want
	case f.Remote.Kind == api.TraceHost:
		want, isRight = "the host itself", r.Type == unix.RTN_LOCAL
	}
	v := fine("%s", r)
	switch {
	case isRight:
	case isDown(f.link(f.RemoteIfname)):
		v = unknown("%s is down", f.RemoteIfname)
	case f.Local.Kind == api.TraceContainer && f.Host.ForwardingOff(f.gatewayDev()):
		v = unknown("IP forwarding is off on %s", f.gatewayDev())
	default:
		v = p.wrongRouteToContainer(r, want, f.Remote)
	}
	p.add(whatHostRoute, f.Remote.Address.String(), v)
}

// reversePathState evaluates the host's route for the packets that arrive on an interface for the local end.
func (p *path) reversePathState(dev string) verdict {
	f := p.f
	toContainer := f.Local.Kind == api.TraceContainer
	isRight := func(r host.Route) bool {
		if r.Type == unix.RTN_LOCAL {
			return !toContainer
		}
		return r.Usable() && r.Dev == f.gatewayDev()
	}
	arriving, own := f.Host.RouteFrom(dev, f.Remote.Address, f.Local.Address), f.Host.RouteTo(f.Local.Address)
	isRoutedByVeth := toContainer && f.Routed
	switch {
	case dev == "":
		return unknown("the incoming interface is unknown")
	case isRight(arriving):
		return fine("%s", arriving)
	case toContainer && f.Host.ForwardingOff(dev):
		return unknown("IP forwarding is off on %s", dev)
	case !f.link(dev).Running():
		return unknown("%s is down", dev)
	case !isRight(own) && isRoutedByVeth && isDown(f.link(f.HostIfname)):
		return unknown("%s is down", f.HostIfname)
	case !isRight(own):
		return p.wrongRouteToContainer(own, f.gatewayDev(), f.Local)
	case arriving.Err != nil && f.Host.StrictRPFilter(dev):
		return brokenFix(cause.RPFilter, cause.FixRPFilter(dev),
			"rp_filter is strict on %s, but the route back to %s uses %s, so its packets are dropped",
			dev, f.Remote.Address, cmp.Or(f.Host.RouteTo(f.Remote.Address).Dev, "no interface"))
	case arriving.Invalid():
		return broken(cause.RangeOverlap, cause.FixOverlap,
			"the kernel rejects the source address %s on %s: %s", f.Remote.Address, dev, arriving.Err)
	}
	return f.policyRule(arriving, f.Local.Address)
}
