package trace

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// Leave judges the way of a packet from the local end to the wire, or to the bridge
// when the other end is on this node, too.
func Leave(f *Facts) []api.TraceHop {
	p := &path{f: f}
	switch f.Local.Kind {
	case api.TraceContainer:
		p.toHost()
		if !f.Routed && !p.bridge() {
			return p.hops
		}
		if f.Switched {
			p.fdb(f.Remote, f.RemoteMAC, f.RemoteIfname)
			p.frames("prerouting", "forward", "postrouting")
			return p.hops
		}
		if !f.Routed {
			p.frames("prerouting", "input")
		}
		if f.Remote.Kind == api.TraceContainer || !f.SameNode { // what is for the host itself is not forwarded
			p.forwarding(f.gatewayDev())
		}
		p.networkRule(whatWall, cause.NetworkApart, f.Wall)
		if !f.Answering {
			p.networkRule(whatWall, cause.PathClosed, f.Closed)
		}
	default:
		p.hostFilter("output")
	}
	if f.SameNode {
		p.localRoute()
		if f.Local.Kind == api.TraceContainer && f.Remote.Kind == api.TraceContainer {
			p.forward(f.gatewayDev(), f.outDev())
		}
		return p.hops
	}
	if f.Exit != nil {
		p.toExit()
		return p.hops
	}
	right := p.hostRoute()
	if f.Local.Kind == api.TraceContainer {
		p.forward(f.gatewayDev(), f.outDev())
		p.source()
	}
	p.uplink(f.Uplink(), "egress")
	p.nextHop(right)
	return p.hops
}

// toHost judges the way from a container or a client to its node.
func (p *path) toHost() {
	if p.f.Client != nil {
		p.client()
		return
	}
	p.endpoint()
	if p.containerLink() {
		p.containerRoute()
		p.containerFilter("output")
		p.containerNeighbour()
	}
	p.hostLink()
}

// Enter judges the way of a packet from the wire, or from the bridge, to the local
// end.
func Enter(f *Facts) []api.TraceHop {
	p := &path{f: f}
	if !f.SameNode && f.Exit == nil { // The exit's probe has tested the way back.
		p.arrive()
		p.networkRule(whatIngress, cause.AllowFrom, f.Ingress)
		if f.Answering {
			p.networkRule(whatIngress, cause.PathClosed, f.Closed)
		}
	}
	if f.Local.Kind != api.TraceContainer {
		p.hostFilter("input")
		return p.hops
	}
	if f.Client != nil {
		p.client()
		return p.hops
	}
	if f.Routed {
		p.hostNeighbour()
	} else if !f.Switched {
		if !p.bridge() {
			return p.hops
		}
		p.hostNeighbour()
		p.fdb(f.Local, f.MAC, f.HostIfname)
		p.frames("output", "postrouting")
	}
	p.hostLink()
	p.endpoint()
	if p.containerLink() {
		p.containerFilter("input")
	}
	return p.hops
}

// Admission returns the hop in which a node applies --allow-from to a source. The result is empty for the zero Wall.
func Admission(node string, source api.TraceEnd, w Wall) []api.TraceHop {
	p := &path{f: &Facts{Node: node, Remote: source}}
	p.networkRule(whatIngress, cause.AllowFrom, w)
	return p.hops
}

// networkRule adds the hop of a network's setting, if one applies.
func (p *path) networkRule(what, code string, w Wall) {
	switch {
	case w.Rule == "":
	case w.blocks():
		p.add(what, p.f.Remote.Address.String(), brokenFix(code, w.Fix, "%s", w.Rule))
	default:
		p.add(what, p.f.Remote.Address.String(), fine("%s", w.Rule))
	}
}

// arrive judges how packets come in. They come by the interface whose hardware
// address the other side uses; if that is broken, and another one has this node's
// address, what is wrong there made them come by the wrong one.
func (p *path) arrive() {
	f := p.f
	by := func(l nlx.Link) *path {
		q, in := &path{f: f}, f.Host.RouteFrom(l.Name, f.Remote.Address, f.Local.Address)
		q.uplink(l, "ingress")
		if p.f.Local.Kind != api.TraceContainer {
			q.reverse(l, in)
			return q
		}
		q.forwarding(l.Name)
		q.reverse(l, in)
		q.forward(l.Name, p.f.gatewayDev())
		return q
	}
	arrival, own := f.arrival(), f.link(f.Host.LinkWith(f.HostIP))
	came := by(arrival)
	if own.Name != "" && own.Name != arrival.Name && came.broken() {
		p.hops = append(p.hops, by(own).hops...)
	}
	p.hops = append(p.hops, came.hops...)
}

func (p *path) broken() bool {
	return slices.ContainsFunc(p.hops, func(h api.TraceHop) bool { return h.State == api.TraceBroken })
}
