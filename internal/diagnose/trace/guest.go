package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/firewall"
)

// repair is the command that puts an endpoint right.
func (p *path) repair() string {
	if p.f.Lease.IsValid() { // the interface is Docker's
		return "docker restart " + p.f.Local.Container
	}
	return cause.FixEndpoint(p.f.Local.String())
}

// inside is a command that is typed in the container's namespace.
func (p *path) inside(command string) string {
	if p.f.Guest == nil || p.f.Guest.PID == 0 {
		return command
	}
	return hint.AsRoot(fmt.Sprintf("nsenter -t %d -n %s", p.f.Guest.PID, command)).String()
}

// fixNextHop returns the fix for a container's route with a wrong next hop. A repair leaves the container's own default route
// alone, so that route needs another command.
func (p *path) fixNextHop(r Route) string {
	isDefault := r.Dst.Bits() == 0 && r.Dst.Addr().Is4()
	if !isDefault || !p.f.Routed {
		return p.repair()
	}
	return p.inside(fmt.Sprintf("ip route replace default via %s dev %s onlink", p.f.Gateway, p.f.Guest.Link.Name))
}

// fix returns the fix for an endpoint that is not up.
func (e Endpoint) fix() string {
	if e.Reason == "" && e.RejectCode == "" {
		return "start the container"
	}
	return cause.FixUnattached(e.RejectCode)
}

// endpoint is what the agent says of the container.
func (p *path) endpoint() {
	e, name := p.f.Endpoint, p.f.Local.String()
	switch {
	case !e.Known:
		p.add(whatEndpoint, name, broken(cause.Endpoint, "stellar endpoint ls", "no container on this node has the address %s", p.f.Local.Address))
	case !e.Up && e.Reason == "" && p.f.Local.Namespace == dockerstate.Namespace:
		known := cmp.Or(e.Name, p.f.Local.Container)
		p.add(whatEndpoint, name, broken(cause.Endpoint, cause.FixDockerStopped(known), "%s does not run", known))
	case !e.Up:
		p.add(whatEndpoint, name, broken(cause.Endpoint, e.fix(), "%s: %s", e.State, cmp.Or(e.Reason, "the container does not run")))
	case p.f.Lease.IsValid() && p.f.ConnectedAddress.IsValid():
		p.add(whatEndpoint, name, fine("%s, %s; it reaches this destination from Docker's address %s", e.State, p.f.Lease, p.f.Local.Address))
	case p.f.Lease.IsValid():
		p.add(whatEndpoint, name, fine("%s, %s, which the host translates to Docker's address %s", e.State, p.f.Lease, p.f.Local.Address))
	case e.Network != "":
		p.add(whatEndpoint, name, fine("%s, %s in network %s", e.State, p.f.Local.Address, e.Network))
	default:
		p.add(whatEndpoint, name, fine("%s, %s", e.State, p.f.Local.Address))
	}
}

// guestInterface reports whether the container could be entered.
func (p *path) guestInterface() bool {
	name := p.f.Local.String()
	g := p.f.Guest
	if g == nil {
		p.add(whatInterface, name, unknown("cannot enter the container's network namespace: %s", p.f.GuestErr))
		return false
	}
	l := g.Link
	has := slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr() == p.f.Local.Address })
	var v verdict
	switch {
	case !l.Exists:
		v = broken(cause.ContainerLinkDown, p.repair(), "the container has no interface %s", l.Name)
	case !l.Up:
		v = broken(cause.ContainerLinkDown, p.repair(), "%s is down in the container", l.Name)
	case !has:
		v = broken(cause.ContainerAddress, p.repair(), "%s lacks the address %s in the container", l.Name, p.f.Local.Address)
	case l.MAC != "" && p.f.Host.MAC != "" && l.MAC != p.f.Host.MAC:
		v = broken(cause.ContainerMAC, p.repair(), "%s has the MAC address %s instead of %s, so the source filter drops its packets (the label stellar.io/mac sets another)", l.Name, l.MAC, p.f.Host.MAC)
	case !l.Carrier && p.f.Host.HostEnd.Exists && !p.f.Host.HostEnd.Up:
		v = unknown("%s has no carrier: its host end is down", l.Name)
	case !l.Carrier:
		v = broken(cause.ContainerLinkDown, p.repair(), "%s has no carrier", l.Name)
	default:
		v = fine("%s %s, mtu %d", l.Name, p.f.Local.Address, l.MTU)
	}
	p.add(whatInterface, name, worst(v, p.tc(g.TC.Egress, "sends"), p.tc(g.TC.Ingress, "receives")))
	return true
}

// guestRoute is the container's own choice of a next hop.
func (p *path) guestRoute() {
	f, r := p.f, p.f.Guest.Route
	bySibling := r.Dev != f.Guest.Link.Name && slices.Contains(f.Endpoint.Interfaces, r.Dev)
	var v verdict
	switch {
	case (r.Err != "" || bySibling) && (!f.Guest.Link.Up || !f.Guest.Link.Exists):
		v = unknown("no route to %s: %s is down", f.Remote.Address, f.Guest.Link.Name)
	case (r.Err != "" || bySibling) && !f.Guest.Has(f.Local.Address):
		v = unknown("no route to %s: %s lacks its address", f.Remote.Address, f.Guest.Link.Name)
	case f.Lease.IsValid() && f.Answering && (r.Err != "" || r.Dev != f.Guest.Link.Name) && !f.inOwnSubnet(f.Remote.Address):
		v = fine("it answers the gateway %s, to which the host translates %s", f.Gateway, f.Remote.Address)
	case (f.Wall.blocks() || f.Closed.blocks()) && !bySibling && r.Dev != f.Guest.Link.Name: // a later hop names the isolation
		v = unknown("no route to %s by %s: it is outside the container's networks", f.Remote.Address, f.Guest.Link.Name)
	case r.Err != "":
		v = broken(cause.ContainerRoute, p.repair(), "the container has no route to %s: %s", f.Remote.Address, r.Err)
	case bySibling && f.Bound:
		v = broken(cause.ContainerRoute, p.repair(), "the source rule for %s or its route is missing: packets to %s leave by %s, not by %s", f.Local.Address, f.Remote.Address, r.Dev, f.Guest.Link.Name)
	case bySibling:
		v = broken(cause.ContainerRoute, p.repair(), "the route to %s by %s is missing: the container sends by %s, which is in another network", f.Remote.Address, f.Guest.Link.Name, r.Dev)
	case r.Dev != f.Guest.Link.Name && f.Secondary && f.Remote.Kind != api.TraceContainer:
		v = unknown("packets to %s leave by %s, which does not lead to this host", f.Remote.Address, r.Dev)
	case r.Dev != f.Guest.Link.Name:
		v = broken(cause.ContainerRoute, p.inside(fmt.Sprintf("ip route get %s", f.Remote.Address)), "the container routes %s out of %s instead of %s: %s", f.Remote.Address, r.Dev, f.Guest.Link.Name, r)
	case !f.Lease.IsValid() && (f.Routed || f.Network.Contains(f.Remote.Address) && (f.staticGateway() || !f.Subnet.Contains(f.Remote.Address))) && r.Via != f.Gateway:
		v = broken(cause.ContainerRoute, p.fixNextHop(r), "the container routes %s via %s instead of the gateway %s", f.Remote.Address, r.Via, f.Gateway)
	default:
		v = fine("%s", r)
	}
	p.add(whatRoute, f.Local.String(), v)
}

// guestFilter is the container's own firewall at one hook.
func (p *path) guestFilter(hook string) {
	f := p.f
	pkt := firewall.Packet{Src: f.Local.Address, Dst: f.Remote.Address, Established: f.Answering}
	hooks := []firewall.Hook{{Family: "ip", Name: "output"}, {Family: "ip", Name: "postrouting"}}
	if hook == "input" {
		pkt = firewall.Packet{Src: f.Remote.Address, Dst: f.Local.Address, Established: !f.Answering}
		hooks = []firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "input"}}
	}
	v := p.judge(f.Guest.Filters, f.Guest.Link.Name, pkt, hooks, cause.ContainerFilter)
	if v.fix.Text != "" {
		v.fix.Text = p.inside(v.fix.Text)
		v.fix.Caveat.Until, v.fix.Caveat.Keep = "the container restarts", "make the same change where the container sets up its firewall"
	}
	p.add(whatFilter, f.Local.String(), v)
}

// guestNeighbour is the hardware address that the container sends to.
func (p *path) guestNeighbour() {
	f, g := p.f, p.f.Guest
	want, whose := f.Host.Bridge.MAC, "the bridge"
	if f.Switched && g.HopAddr == f.Remote.Address {
		want, whose = f.Host.RemoteMAC, f.Remote.String()
	}
	n := g.Hop
	clear := p.inside(fmt.Sprintf("ip neigh del %s dev %s", g.HopAddr, g.Link.Name))
	if f.Routed {
		want, whose = f.Host.HostEnd.MAC, f.Host.HostEnd.Name
	}
	if f.staticGateway() {
		clear = p.repair()
	}
	var v verdict
	switch {
	case !g.HopAddr.IsValid():
		v = unknown("no next hop")
	case n.MAC != "" && want != "" && n.MAC != want:
		v = broken(cause.ContainerNeighbour, clear, "the container's neighbour entry for %s is %s (%s), but %s has %s", g.HopAddr, n.MAC, n.State, whose, want)
	case f.staticGateway() && g.HopAddr == f.Gateway && n.MAC == "":
		// The host answers no container: the entry is there from the beginning, or not at all.
		v = broken(cause.ContainerNeighbour, p.repair(), "the container has no MAC address for its gateway %s (%s)", g.HopAddr, cmp.Or(n.State, "no entry"))
	case n.Failed:
		v = doubt(cause.ContainerNeighbour, "", "%s did not answer the container's last %s request", g.HopAddr, resolution(g.HopAddr))
	case !n.Exists:
		v = fine("%s, no neighbour entry yet", g.HopAddr)
	default:
		v = fine("%s at %s", g.HopAddr, n.MAC)
	}
	p.add(whatNeighbour, f.Local.String(), v)
}

// judge evaluates a ruleset for a packet, and for the trace's port if the packet is a request. If the
// trace has a port, that port decides whether the hop is broken.
func (p *path) judge(rules firewall.Ruleset, dev string, pkt firewall.Packet, hooks []firewall.Hook, code string) verdict {
	v := p.judgeHooks(rules, dev, pkt, hooks, code)
	isRequest := !pkt.Established && !pkt.ARP && !pkt.DNS
	if p.f.Port == 0 || !isRequest {
		return v
	}
	pkt.Protocol, pkt.Port = "tcp", p.f.Port
	atPort := p.judgeHooks(rules, dev, pkt, hooks, code)
	// A path between containers that is closed as a whole gets a fix for the whole path. A host opens only the typed port.
	isWhollyClosed := v.state == api.TraceBroken && atPort.state == api.TraceBroken
	if isWhollyClosed && code != cause.HostFilter {
		return v
	}
	return atPort
}

// judgeHooks asks a ruleset about a packet at several hooks, one after the other.
func (p *path) judgeHooks(rules firewall.Ruleset, dev string, pkt firewall.Packet, hooks []firewall.Hook, code string) verdict {
	out := fine("nothing drops")
	if len(rules.Doubts) > 0 && slices.Contains([]string{cause.ContainerFilter, cause.ForwardDrop, cause.HostFilter}, code) {
		out = doubt("", "", "%s", rules.Doubts[0]) // said once, not at each hop
	}
	for _, h := range hooks {
		at := pkt
		switch h.Name {
		case "prerouting", "input", "ingress":
			if at.In == "" {
				at.In = dev
			}
			at.Out = ""
		case "output", "postrouting", "egress":
			if at.Out == "" {
				at.Out = dev
			}
			at.In = ""
		}
		for _, f := range rules.Judge(h, at) {
			if f.Certain {
				return brokenFix(code, f.Fix, "%s: %s", f.Where, f.Rule)
			}
			if out.state == api.TraceOK {
				out = doubtFix(code, f.Fix, "may drop some packets: %s: %s", f.Where, f.Rule)
			}
		}
	}
	return out
}

// tc is what traffic control does to what an interface sends or receives.
func (p *path) tc(filters []TCFilter, verb string) verdict {
	out := fine("")
	for _, t := range filters {
		if t.Certain {
			return brokenFix(cause.TCDrop, cause.Fix{Text: t.Mend, Caveat: t.Caveat}, "a tc filter drops the packets that the interface %s: %s", verb, t.Text)
		}
		out = doubtFix(cause.TCDrop, cause.Fix{Text: t.Mend, Caveat: t.Caveat}, "a tc filter may drop packets that the interface %s: %s", verb, t.Text)
	}
	return out
}
