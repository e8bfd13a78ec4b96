package trace

import (
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
)

// routeInContainer returns the container's route to Remote.
func (f *Facts) routeInContainer() host.Route {
	q := nlx.Query{Dst: f.Remote.Address}
	if f.Bound && f.Container.HasAddress(f.Ifname, f.Local.Address) {
		q.Src = f.Local.Address
	}
	return f.Container.Route(q)
}

// containerRoute adds the hop for the container's choice of an interface and a next hop.
func (p *path) containerRoute() {
	f, r := p.f, p.f.routeInContainer()
	rule := f.wrongInterface
	if r.Dev == f.Ifname || r.Type == unix.RTN_LOCAL {
		rule = f.containerGateway
	}
	p.add(whatRoute, f.Local.String(), rule(r))
}

// wrongInterface explains why the container does not send to Remote by its interface.
func (f *Facts) wrongInterface(r host.Route) verdict {
	dst := f.Remote.Address
	bySibling := slices.Contains(f.Endpoint.Siblings, r.Dev)
	isMissing := r.Err != nil || bySibling
	lacksSourceRule := f.Secondary && !f.Container.HasSourceRule(f.Local.Address)
	containsDst := func(subnet netip.Prefix) bool { return subnet.Contains(dst) }
	switch {
	case isMissing && !f.ContainerLink().Up():
		return unknown("no route to %s: %s is down", dst, f.Ifname)
	case isMissing && !f.Container.HasAddress(f.Ifname, f.Local.Address):
		return unknown("no route to %s: %s lacks its address", dst, f.Ifname)
	case f.Lease.IsValid() && f.Answering && !slices.ContainsFunc(f.Container.AddrsOf(f.Ifname), containsDst):
		return fine("it answers the gateway %s, to which the host translates %s", f.Gateway, dst)
	case (f.Isolation.blocks() || f.Closed.blocks()) && !bySibling: // A later hop names the isolation.
		return unknown("no route to %s by %s: it is outside the container's networks", dst, f.Ifname)
	case r.Err != nil:
		return broken(cause.ContainerRoute, f.repair(), "%s has no route to %s: %v", f.Local, f.destination(), r.Err)
	case f.Bound && (bySibling || lacksSourceRule):
		return broken(cause.ContainerRoute, f.repair(),
			"%s lacks the source rule for %s or its route: packets from that address leave by %s instead of %s",
			f.Local, f.Local.Address, r.Dev, f.Ifname)
	case bySibling:
		return broken(cause.ContainerRoute, f.repair(),
			"%s lacks the route to %s by %s: it sends by %s, which is in another network",
			f.Local, f.destination(), f.Ifname, r.Dev)
	case f.Secondary && f.Remote.Kind != api.TraceContainer:
		return unknown("packets to %s leave by %s, which does not lead to this host", dst, r.Dev)
	}
	// The container's program may have added that interface on purpose, as a VPN does.
	return broken(cause.ContainerRoute, f.inContainer("ip route get %s", dst),
		"%s routes %s out of %s instead of %s: %s", f.Local, dst, r.Dev, f.Ifname, r).traceOnly()
}

// destination names Remote in a message.
func (f *Facts) destination() string {
	if f.RemoteName == "" {
		return f.Remote.Address.String()
	}
	return f.RemoteName + " (" + f.Remote.Address.String() + ")"
}

// containerGateway evaluates the next hop of a route by the container's interface.
func (f *Facts) containerGateway(r host.Route) verdict {
	dst := f.Remote.Address
	isOnLink := !f.IPv6 && f.Subnet.Contains(dst)
	isBehindGateway := f.Routed || f.Network.Contains(dst) && !isOnLink
	isDockerInterface := f.Lease.IsValid()
	needsGateway := isBehindGateway && !isDockerInterface && r.Type == unix.RTN_UNICAST
	if !needsGateway || r.NextHop(dst) == f.Gateway {
		return fine("%s", r)
	}
	fix := f.repair()
	if r.Default() && f.Routed && !f.IPv6 { // A repair leaves the container's own default route alone.
		fix = f.inContainer("ip route replace default via %s dev %s onlink", f.Gateway, f.Ifname)
	}
	return broken(cause.ContainerRoute, fix, "the route of %s to %s does not use the gateway %s: %s",
		f.Local, f.destination(), f.Gateway, r)
}

// defaultRoute checks that the container has exactly one preferred default route, and then evaluates that route.
func (f *Facts) defaultRoute() verdict {
	defaults := f.Container.Defaults()
	if len(defaults) == 0 {
		fix := f.repair()
		if f.Secondary {
			fix = f.inContainer("ip route add default via %s dev %s", f.Gateway, f.Ifname)
		}
		return warning(cause.DefaultRoute, fix,
			"%s has no default route: it reaches no address outside of its networks", f.Local).asWarning()
	}
	var devs []string
	for _, r := range defaults {
		if r.Metric == defaults[0].Metric {
			devs = append(devs, f.Container.LinkName(r.Index))
		}
	}
	if len(devs) > 1 {
		return broken(cause.DefaultRoute, f.inContainer("ip route delete default dev %s", f.Ifname),
			"%s has %d default routes, through %s: replies may leave by the wrong interface",
			f.Local, len(devs), strings.Join(devs, " and "))
	}
	if r := f.routeInContainer(); r.Dev == f.Ifname {
		return f.containerGateway(r)
	}
	return fine("") // The container's program may have chosen another route, or blocked it.
}
