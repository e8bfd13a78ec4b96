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
			p.bridgeFilterOut()
			return p.hops
		}
		if !f.Routed {
			p.bridgeFilterOut()
		}
		if f.Remote.Kind == api.TraceContainer || !f.SameNode { // what is for the host itself is not forwarded
			p.forwarding(f.gatewayDev())
		}
		p.networkRule(whatWall, cause.NetworkApart, f.Wall)
		if !f.Answering {
			p.networkRule(whatWall, cause.PathClosed, f.Closed)
		}
	default:
		p.hostFilterOut()
	}
	if f.SameNode {
		p.localRoute()
		if f.Local.Kind == api.TraceContainer && f.Remote.Kind == api.TraceContainer {
			p.forwardFilterOut(f.outDev())
		}
		return p.hops
	}
	if f.Exit != nil {
		p.toExit()
		return p.hops
	}
	right := p.hostRoute()
	if f.Local.Kind == api.TraceContainer {
		p.forwardFilterOut(f.outDev())
		p.sourceAddress()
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
		p.hostFilterIn()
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
		p.bridgeFilterIn()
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

// arrive adds the hops for packets from another machine. They arrive on the interface whose MAC address the other side
// uses. If those hops are broken and another interface has this node's address, a fault of that one comes first.
func (p *path) arrive() {
	f := p.f
	arrival, own := f.arrival(), f.link(f.Host.LinkWith(f.HostIP))
	actual := &path{f: f}
	actual.arriveOn(arrival)
	if own.Name != "" && own.Name != arrival.Name && actual.broken() {
		p.arriveOn(own)
	}
	p.hops = append(p.hops, actual.hops...)
}

func (p *path) arriveOn(l nlx.Link) {
	isForwarded := p.f.Local.Kind == api.TraceContainer
	p.uplink(l, "ingress")
	if isForwarded {
		p.forwarding(l.Name)
	}
	p.add(whatReverse, p.f.Local.Address.String(), p.reversePathState(l.Name))
	if isForwarded {
		p.forwardFilterIn(l.Name)
	}
}

func (p *path) broken() bool {
	return slices.ContainsFunc(p.hops, func(h api.TraceHop) bool { return h.State == api.TraceBroken })
}
