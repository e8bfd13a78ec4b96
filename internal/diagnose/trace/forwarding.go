package trace

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// forwarding adds the hop for the sysctl that lets the host forward what arrives on an interface.
func (p *path) forwarding(dev string) {
	if dev != "" {
		p.add(whatForwarding, dev, p.f.forwardingState(dev))
	}
}

func (f *Facts) forwardingState(dev string) verdict {
	on, exists := f.Host.Forwards(dev)
	switch {
	case !exists:
		return unknown("%s does not exist", dev)
	case on:
		return fine("on")
	case f.IPv6: // Setting all.forwarding by hand would delete the default routes from router advertisements.
		return broken(cause.Forwarding, cause.FixRestart(), "IPv6 forwarding is off on %s", dev)
	}
	fix := cause.FixForwarding(dev, dev != f.gatewayDev())
	return broken(cause.Forwarding, f.unlessAgentDown(fix), "IP forwarding is off on %s", dev)
}

// ArrivalFindings evaluates the forwarding of the interfaces on which other machines' packets for containers arrive.
func ArrivalFindings(f *Facts, devs []string) []api.CheckFinding {
	p := &path{f: f}
	for _, dev := range devs {
		p.forwarding(dev)
	}
	return p.findings
}

// ForwardingFindings evaluates the host's hops on sample paths from its containers, in both directions. The paths share
// one snapshot. The fix for a firewall rule covers all samples that the rule drops. Several findings can be equal.
func ForwardingFindings(samples []Facts) []api.CheckFinding {
	return findingsOf(samples, func(p *path) {
		f := p.f
		p.forwarding(f.gatewayDev())
		switch {
		case !f.Remote.Address.IsValid():
			p.sampleFromHost()
		case f.Switched:
			p.bridgeFilterOut()
		case f.Client != nil:
			p.forwardFilterOut(f.outDev())
			p.forwardFilterIn(f.outDev())
		case f.SameNode:
			p.forwardFilterOut(f.outDev())
		case f.PeerSubnet.IsValid():
			p.sampleToPeer()
		default:
			p.sampleToOutside()
		}
	})
}

// sampleFromHost evaluates the policy rules for the host's own packets to the container. Other faults of that route
// have their own findings.
func (p *path) sampleFromHost() {
	f := p.f
	r := f.Host.RouteTo(f.Local.Address)
	if r.Usable() && r.Dev == f.gatewayDev() {
		return
	}
	if v := p.wrongRouteToContainer(r, f.gatewayDev(), f.Local); v.code == cause.RouteRule {
		p.add(whatHostRoute, f.Node, v)
	}
}

// sampleToPeer evaluates a connection to a container of another node, and one from that container.
func (p *path) sampleToPeer() {
	f, dev := p.f, p.f.PeerRoute.Device
	isOnBridge := !f.Routed && f.HostIfname != ""
	if isOnBridge {
		p.bridgeFilterOut()
	}
	p.hostRoute()
	p.forwardFilterOut(dev)
	p.uplink(f.link(dev), "egress")

	f.Answering = true
	p.uplink(f.link(dev), "ingress")
	if v := p.reversePathState(dev); v.code == cause.RouteRule { // Other faults of this route have their own hops.
		p.add(whatReverse, f.Node, v)
	}
	p.forwardFilterIn(dev)
	if isOnBridge {
		p.bridgeFilterIn()
	}
}

// sampleToOutside evaluates a connection to the internet.
func (p *path) sampleToOutside() {
	f := p.f
	switch r := f.outRoute(); {
	case f.Exit != nil && r.Usable(): // An exit has its own routes, and translates the source.
		p.forwardFilterOut(r.Dev)
	case f.Exit == nil && p.hostRoute():
		p.forwardFilterOut(r.Dev)
		p.sourceAddress()
	}
}

// findingsOf returns the findings of the hops that evaluate adds for each sample.
func findingsOf(samples []Facts, evaluate func(*path)) []api.CheckFinding {
	p := &path{}
	for _, f := range samples {
		p.f, p.hops = &f, nil
		evaluate(p)
	}
	return p.withCommonFixes()
}

// withCommonFixes returns the path's findings, with only one for each firewall chain that drops packets. Its fix admits
// all the packets that the same rule drops.
func (p *path) withCommonFixes() (findings []api.CheckFinding) {
	reported := map[string]bool{}
	for _, found := range p.findings {
		i := slices.IndexFunc(p.drops, func(d drop) bool { return d.where == found.Subject })
		switch {
		case i < 0:
		case reported[found.Subject]:
			continue
		default:
			reported[found.Subject] = true
			var packets []firewall.Packet
			for _, d := range p.drops[i:] {
				if d.where == found.Subject && d.hook == p.drops[i].hook {
					packets = append(packets, d.packet)
				}
			}
			fix := p.f.Host.Filters.Fix(p.drops[i].hook, packets)
			found.Mend, found.Caveat = fix.Text, api.Caveat(fix.Caveat)
		}
		findings = append(findings, found)
	}
	return findings
}
