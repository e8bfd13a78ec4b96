package trace

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// Side evaluates this node's part of a path, in both directions.
func Side(f *Facts) *api.TraceSide {
	nextHop := f.Host.Neighbour(f.Uplink().Name, f.nextHopAddr())
	s := &api.TraceSide{
		Node: f.Node, Leave: outbound(f), Enter: append(inbound(f), Names(f)...),
		NextHopMAC: nextHop.MAC, Static: nextHop.Permanent, Answers: f.Answers, Asked: f.Asked,
		Masqueraded: !f.Answering && f.leavesByPlainBridge(), ArrivalMAC: f.arrival().HardwareAddr.String(),
	}
	for _, l := range f.Host.Links {
		if l.Group != noderules.LinkGroup && len(l.HardwareAddr) == 6 {
			s.MACs = append(s.MACs, l.HardwareAddr.String())
		}
	}
	if f.Endpoint.Known && !f.Endpoint.Up { // It has no link and no route, so the other hops would name false causes.
		p := &path{f: f}
		p.endpoint()
		s.Leave, s.Enter = p.hops, p.hops
	}
	if f.FastPath {
		s.Leave = withFastPath(f, s.Leave)
	}
	if s.NextHopMAC == "" && len(s.Answers) == 1 {
		s.NextHopMAC = s.Answers[0]
	}
	return s
}

// withFastPath adds the hop at which packets leave the path that the other hops describe.
func withFastPath(f *Facts, hops []api.TraceHop) []api.TraceHop {
	i := slices.IndexFunc(hops, func(h api.TraceHop) bool { return h.What == whatHostEnd })
	if i < 0 {
		return hops
	}
	return slices.Insert(hops, i+1, api.TraceHop{
		Node: f.Node, What: whatFastPath, Subject: hops[i].Subject, State: api.TraceOK,
		Detail: "on " + f.Node + ", TCP and UDP bypass the bridge and the host's filters in both directions; ICMP and published ports do not",
	})
}

// outbound returns the hops from the local end to the uplink, or to the remote end's interface on this node.
func outbound(f *Facts) []api.TraceHop {
	p := &path{f: f}
	fromContainer := f.Local.Kind == api.TraceContainer
	if !fromContainer {
		p.hostFilterOut()
	} else if isRoutedByHost := p.toHost(); !isRoutedByHost {
		return p.hops
	}
	switch {
	case f.SameNode:
		p.localRoute()
		if fromContainer && f.Remote.Kind == api.TraceContainer {
			p.forwardFilterOut(f.outDev())
		}
	case f.Exit != nil:
		p.toExit()
	default:
		routeIsRight := p.hostRoute()
		if fromContainer {
			p.forwardFilterOut(f.outDev())
			p.sourceAddress()
		}
		p.uplink(f.Uplink(), "egress")
		p.nextHop(routeIsRight)
	}
	return p.hops
}

// toHost adds the hops from a container or a client to the host's routing. It reports whether packets go that far.
func (p *path) toHost() bool {
	f := p.f
	if f.Client != nil {
		p.client()
	} else {
		p.endpoint()
		if p.containerLink() {
			p.containerRoute()
			p.containerFilter("output")
			p.containerNeighbour()
		}
		p.hostLink()
	}
	if !f.Routed {
		if !p.bridge() {
			return false
		}
		if f.Switched {
			p.fdb(f.Remote, f.RemoteMAC, f.RemoteIfname)
			p.bridgeFilterOut()
			return false
		}
		p.bridgeFilterOut()
	}
	if isForHost := f.SameNode && f.Remote.Kind != api.TraceContainer; !isForHost {
		p.forwarding(f.gatewayDev())
	}
	p.policy(whatNetworks, cause.NetworkApart, f.Isolation)
	if !f.Answering {
		p.policy(whatNetworks, cause.PathClosed, f.Closed)
	}
	return true
}

// inbound returns the hops from the uplink, or from the bridge, to the local end.
func inbound(f *Facts) []api.TraceHop {
	p := &path{f: f}
	if !f.SameNode && f.Exit == nil { // The exit's probe has tested the return path.
		p.arrive()
		p.policy(whatIngress, cause.AllowFrom, f.Ingress)
		if f.Answering {
			p.policy(whatIngress, cause.PathClosed, f.Closed)
		}
	}
	switch {
	case f.Local.Kind != api.TraceContainer:
		p.hostFilterIn()
	case f.Client != nil:
		p.client()
	default:
		p.toContainer()
	}
	return p.hops
}

// toContainer adds the hops from the host's routing, or from the bridge, to the local container.
func (p *path) toContainer() {
	f := p.f
	if f.Routed {
		p.hostNeighbour()
	} else if !f.Switched {
		if !p.bridge() {
			return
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
}

// arrive adds the hops for packets from another machine. They arrive on the interface whose MAC address the other side
// uses. If those hops are broken and another interface has this node's address, that interface's fault comes first.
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
