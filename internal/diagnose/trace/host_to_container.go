package trace

import (
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
)

// routeToContainer evaluates the host's route to the local container.
func (p *path) routeToContainer() {
	f := p.f
	if r := f.Host.RouteTo(f.Local.Address); !r.Usable() || r.Dev != f.gatewayDev() {
		p.add(whatHostRoute, f.Local.String(), p.wrongRouteToContainer(r, f.gatewayDev(), f.Local))
	}
}

// wrongRouteToContainer explains why the host's route r to a container, or to the host itself, does not use want.
// In routed mode and in IPv6, each container has a route. Otherwise, the bridge has one for the whole subnet.
func (p *path) wrongRouteToContainer(r host.Route, want string, end api.TraceEnd) verdict {
	f, main := p.f, p.f.Host.MainRoute(end.Address)
	isInOtherTable := r.Err == nil && r.Table != unix.RT_TABLE_MAIN && r.Table != unix.RT_TABLE_LOCAL
	isRejectedByRule := !f.Host.RouteTo(end.Address).Usable() && main.Usable() && main.Dev == want
	hasOwnRoute := end.Kind == api.TraceContainer && (f.IPv6 || f.Routed && want != f.BridgeName)
	switch {
	case isInOtherTable || isRejectedByRule:
		return f.policyRule(r, end.Address)
	case hasOwnRoute:
		fix := cause.FixHostRoute(end.Address, want)
		if f.IPv6 {
			fix = cause.FixEndpoint(end.String())
		}
		if !main.Dst.IsSingleIP() || f.IPv6 { // An agent that starts replaces no IPv4 route of another program.
			fix = f.unlessAgentDown(fix)
		}
		return broken(cause.HostRoute, fix, "the host's route to %s of %s through %s is missing or overridden: %s",
			end.Address, end, want, r)
	case r.Err != nil:
		return broken(cause.RouteMissing, cause.FixRestart(), "no route to %s: %v", f.Subnet, r.Err)
	case r.Dst.Bits() > 0 && !r.Ours():
		return broken(cause.RangeOverlap, cause.FixOverlap, "the route %s captures packets meant for %s", r, want)
	}
	return broken(cause.RouteMissing, cause.FixRestart(), "the route %s does not lead to %s", r, want)
}

// hostNeighbour adds the hop for the host's neighbour entry of the container.
func (p *path) hostNeighbour() {
	f, addr, dev := p.f, p.f.Local.Address, p.f.gatewayDev()
	fix := cause.FixNeighbour(addr, dev)
	if f.staticGateway() {
		fix = f.repair()
	}
	n := f.Host.Neighbour(dev, addr)
	isWrong := n.MAC != "" && f.MAC != "" && n.MAC != f.MAC
	v := fine("%s at %s", addr, n.MAC)
	switch {
	case isWrong && n.Permanent:
		v = broken(cause.Neighbour, fix, "the host's static neighbour entry for %s of %s is %s, but the container has %s",
			addr, f.Local, n.MAC, f.MAC)
	case isWrong: // The address's previous container may have left the entry.
		v = broken(cause.AddressDuplicate, fix, "%s answers for %s on %s, but the container has %s",
			n.MAC, addr, dev, f.MAC).traceOnly()
	case f.IPv6 && !n.Permanent: // The source filter drops neighbour discovery.
		v = broken(cause.Neighbour, fix, "the host lacks the static neighbour entry for %s of %s", addr, f.Local)
	case n.Failed:
		v = warning(cause.Neighbour, "", "%s did not answer the host's last ARP request", addr)
	case !n.Exists:
		v = fine("no neighbour entry yet")
	}
	p.add(whatNextHop, addr.String(), v.about(f.Local.String()))
}
