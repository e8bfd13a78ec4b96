package trace

import (
	"cmp"
	"fmt"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// This file has the hops for the host's firewall: inside the bridge, for forwarded packets, and for the host's own.

var forwardHooks = hooksOf("ip", "prerouting", "forward", "postrouting")

// bridgeFilterOut adds the hop for the container's frames to the host, or to another container on the bridge.
func (p *path) bridgeFilterOut() {
	f := p.f
	frame := p.outgoing(f.HostIfname, "")
	frame.SrcMAC, frame.DstMAC = f.MAC, f.link(f.BridgeName).HardwareAddr.String()
	if !f.Switched {
		p.add(whatFrames, f.BridgeName, p.frames(frame, "prerouting", "input"))
		return
	}
	frame.Out, frame.DstMAC = f.RemoteIfname, f.RemoteMAC
	p.add(whatFrames, f.BridgeName, worst(p.frames(frame, "prerouting", "forward", "postrouting"), p.brNetfilter()))
}

// bridgeFilterIn adds the hop for the host's frames to the container.
func (p *path) bridgeFilterIn() {
	f := p.f
	frame := p.incoming("", f.HostIfname)
	frame.SrcMAC, frame.DstMAC = f.link(f.BridgeName).HardwareAddr.String(), f.MAC
	p.add(whatFrames, f.BridgeName, p.frames(frame, "output", "postrouting"))
}

// frames evaluates the rules of the bridge family for a frame, and for the ARP request that precedes it.
func (p *path) frames(frame firewall.Packet, hookNames ...string) verdict {
	rules, hooks := p.f.Host.Filters, hooksOf("bridge", hookNames...)
	v := p.firewall(rules, frame, hooks, cause.BridgeDrop)
	frame.ARP = !p.f.IPv6
	return worst(v, p.firewall(rules, frame, hooks, cause.BridgeDrop))
}

func (p *path) brNetfilter() verdict {
	f := p.f
	if !f.Host.Sysctls.BridgeNetfilter {
		return fine("")
	}
	v := p.firewall(f.Host.Filters, p.outgoing(f.BridgeName, f.BridgeName), forwardHooks, cause.BrNetfilter)
	if v.isBroken() {
		v.detail = "bridged packets go through iptables (br_netfilter); " + v.detail
	}
	return v
}

// forwardFilterOut adds the hop for the container's packets that the host forwards to an interface.
func (p *path) forwardFilterOut(dev string) {
	f := p.f
	pkt := p.outgoing(f.gatewayDev(), dev)
	pkt.AnyDestination = f.Remote.Kind == api.TraceOutside && !f.Answering
	v := worst(p.firewall(f.Host.Filters, pkt, forwardHooks, cause.ForwardDrop), f.xfrm(pkt, "fwd", "out"))
	switch {
	case v.drop != nil && v.drop.packet.Port != 0: // A single port may be closed on purpose.
		v = v.traceOnly()
	case v.isBroken() && pkt.AnyDestination && f.IPv6: // Programs fall back to IPv4.
		v = v.asWarning()
	}
	p.add(whatForward, pkt.In+" → "+cmp.Or(dev, "?"), v)
}

// forwardFilterIn adds the hop for the packets that the host forwards from an interface to the container.
func (p *path) forwardFilterIn(dev string) {
	f := p.f
	pkt := p.incoming(dev, f.gatewayDev())
	// Docker 28 drops packets for a container's Docker address in prerouting, but NAT sets that address only afterwards.
	beforeNAT := pkt
	beforeNAT.Dst = f.addressBeforeNAT()
	p.add(whatForward, dev+" → "+cmp.Or(pkt.Out, "?"), worst(
		p.firewall(f.Host.Filters, beforeNAT, forwardHooks[:1], cause.ForwardDrop),
		p.firewall(f.Host.Filters, pkt, forwardHooks[1:], cause.ForwardDrop),
		f.xfrm(pkt, "fwd", "out")))
}

// addressBeforeNAT returns the destination with which packets for the container arrive at the host.
func (f *Facts) addressBeforeNAT() netip.Addr {
	isMasqueraded := !f.Answering && f.Remote.Kind != api.TraceContainer
	if f.Lease.IsValid() && isMasqueraded && f.HostIP.Is4() {
		return f.HostIP
	}
	return cmp.Or(f.Lease, f.Local.Address)
}

// hostFilterOut adds the hop for the packets that the host itself sends.
func (p *path) hostFilterOut() {
	f := p.f
	pkt := p.outgoing("", f.Uplink().Name)
	if f.SameNode {
		pkt.Out = f.gatewayDev()
	}
	v := p.firewall(f.Host.Filters, pkt, hooksOf("ip", "output", "postrouting"), cause.HostFilter)
	p.add(whatHostFilter, f.Node, worst(v, f.xfrm(pkt, "out")))
}

// hostFilterIn adds the hop for the packets that the host itself receives.
func (p *path) hostFilterIn() {
	f := p.f
	pkt := p.incoming(f.arrival().Name, "")
	if f.SameNode {
		pkt.In = f.gatewayDev()
	}
	fromInternet := f.InsideAddress.IsValid()
	pkt.AnySource = fromInternet && f.Port != 0 // The public address of a NAT changes.
	v := p.firewall(f.Host.Filters, pkt, hooksOf("ip", "prerouting", "input"), cause.HostFilter)
	if fromInternet && v.fix.Text != "" {
		v.fix.Caveat = v.fix.Caveat.And(cause.Caveat{Effect: fmt.Sprintf("this connection comes from the internet, "+
			"so to keep the port private, let the program connect to %s instead", f.InsideAddress)})
	}
	p.add(whatHostFilter, f.Node, worst(v, f.xfrm(pkt, "in")))
}
