package trace

import (
	"cmp"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// WhatExit is the kind of the hops that concern a network's exit.
const WhatExit = "exit"

// Exit describes the node through which the local container reaches the remote end.
type Exit struct {
	Network, Node string
	Problem       cause.Finding // why this node does not send the packets to Node; zero if it does
	MTU           int           // of the path to Node
	Probe         cause.Finding // why Node has not answered a probe; zero if it has
	Unsent        error         // why no probe was sent
}

// toExit adds the hops from the host's routing to the exit node.
func (p *path) toExit() {
	f, e := p.f, p.f.Exit
	switch {
	case e.Problem.Code != "":
		p.add(WhatExit, e.Node, brokenBy(e.Problem))
		return
	case f.IPv6:
		p.add(WhatExit, e.Node, broken(cause.Exit, "connect by IPv4", "network %s has the exit %s, which carries only IPv4", e.Network, e.Node))
		return
	}
	p.add(whatHostRoute, f.Remote.Address.String(), fine("%s", f.outRoute()))
	p.forwardFilterOut(f.Tunnel.Device)
	p.uplink(f.Uplink(), "egress")
	p.add(whatTunnel, e.Node, f.Tunnel.verdict())
	switch {
	case p.broken(): // The probe has failed for the same cause.
	case e.Probe.Code != "":
		p.add(WhatExit, e.Node, brokenBy(e.Probe))
	case e.Unsent != nil:
		p.add(WhatExit, e.Node, warning(cause.NotProbed, "", "no probe was sent: %v", e.Unsent))
	default:
		p.add(WhatExit, e.Node, fine("network %s uses node %s, which answers a probe", e.Network, e.Node))
	}
}

func brokenBy(f cause.Finding) verdict { return brokenFix(f.Code, f.Fix(), "%s", f.Message) }

// ExitNode returns the name of the exit node to which a side's tunnel leads, or "" if the side uses no exit.
func ExitNode(side api.TraceSide) string {
	i := slices.IndexFunc(side.Leave, func(h api.TraceHop) bool { return h.What == WhatExit })
	if i < 0 || !ByTunnel(side) {
		return ""
	}
	return side.Leave[i].Subject
}

// UnaskedExit returns the hops of an exit node whose agent has not answered.
func UnaskedExit(node string, err error) []api.TraceHop {
	return []api.TraceHop{unknown("the agent cannot be queried: %v", err).hop(node, whatPeer, node)}
}

// ExitRole holds an exit node's state for one of its clients, in addition to Facts.
type ExitRole struct {
	Admits     bool       // the applied rules list the client
	Err        error      // why the kernel has refused those rules
	Advertised netip.Addr // the node's address, as the other nodes dial it
}

// Hops evaluates the path of a packet from the tunnel to the internet. In f, the tunnel takes the place of the bridge, and
// the client's transit address takes the place of the container's address. Hops is pure.
func (r ExitRole) Hops(f *Facts) []api.TraceHop {
	p := &path{f: f, label: layout.ExitClientLabel}
	switch {
	case r.Err != nil:
		p.add(WhatExit, f.Node, broken(cause.Exit, cause.FixRestart(), "the kernel has refused the rules: %v", r.Err))
	case !r.Admits:
		p.add(WhatExit, f.Node, broken(cause.Exit, "stellar status", "node %s has not applied the setting yet", f.Node))
	default:
		p.forwarding(f.gatewayDev())
		if p.hostRoute() {
			p.forwardFilterOut(f.Uplink().Name)
			p.forwarding(f.Uplink().Name)
			p.uplink(f.Uplink(), "egress")
		}
		if !p.broken() {
			p.add(WhatExit, f.Node, r.departure(f))
		}
	}
	return p.hops
}

// departure names the source address that the remote end sees.
func (r ExitRole) departure(f *Facts) verdict {
	var source netip.Addr
	if addrs := f.Host.AddrsOf(f.Uplink().Name); len(addrs) > 0 {
		// Like the kernel's masquerade, prefer an address in the next hop's subnet.
		source = addrs[max(0, slices.IndexFunc(addrs, func(a netip.Prefix) bool { return a.Contains(f.nextHopAddr()) }))].Addr()
	}
	switch {
	case !source.IsValid():
		return unknown("%s has no IPv4 address", cmp.Or(f.Uplink().Name, "the uplink"))
	case !publish.IsPrivate(source):
		return fine("leaves node %s as %s", f.Node, source)
	case r.Advertised.Is4() && !publish.IsPrivate(r.Advertised):
		return fine("leaves node %s as %s, if its provider translates %s to that address", f.Node, r.Advertised, source)
	}
	return fine("leaves node %s as %s, which a router translates", f.Node, source)
}
