package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
)

// hostEnd is the host's side of the container's veth.
func (p *path) hostEnd() {
	f, l := p.f, p.f.Host.HostEnd
	var v verdict
	switch {
	case l.Name == "":
		v = unknown("not known")
	case !l.Exists:
		v = broken(cause.HostLinkDown, p.repair(), "%s does not exist", l.Name)
	case !l.Up:
		v = broken(cause.HostLinkDown, p.repair(), "%s is down", l.Name)
	case f.Routed && l.Master != "":
		v = broken(cause.HostLinkBridge, cause.FixEnslaved(l.Name), "%s is a port of %s: the container's packets do not reach the host", l.Name, l.Master)
	case !f.Routed && l.Master != f.BridgeName:
		v = broken(cause.HostLinkBridge, p.repair(), "%s is not a port of %s", l.Name, f.BridgeName)
	case !l.Carrier:
		v = unknown("%s has no carrier: the container's end is down", l.Name)
	case f.Routed:
		v = fine("up")
	case !l.Forwards:
		v = broken(cause.HostLinkBridge, fmt.Sprintf("bridge link set dev %s state 3", l.Name), "%s, a port of %s, is not in the forwarding state", l.Name, f.BridgeName)
	case f.Switched && l.Isolated && f.Host.RemoteEnd.Isolated:
		v = broken(cause.BridgeDrop, fmt.Sprintf("bridge link set dev %s isolated off", l.Name), "%s and %s are isolated from each other", l.Name, f.Host.RemoteEnd.Name)
	default:
		v = fine("up, port of %s", f.BridgeName)
	}
	tc := f.Host.TC[l.Name]
	in := p.judge(f.Host.Filters, l.Name, p.packet(l.Name, l.Name), []firewall.Hook{{Family: "netdev", Name: "ingress"}, {Family: "netdev", Name: "egress"}}, cause.IngressDrop)
	p.add(whatHostEnd, l.Name, worst(v, in, p.tc(tc.Ingress, "receives from the container"), p.tc(tc.Egress, "sends to the container")))
}

// packet is the one that leaves the local end.
func (p *path) packet(in, out string) firewall.Packet {
	return p.except(firewall.Packet{In: in, Out: out, Src: p.f.Local.Address, Dst: p.f.Remote.Address, Established: p.f.Answering})
}

// reply is the one that comes to the local end.
func (p *path) reply(in, out string) firewall.Packet {
	return p.except(firewall.Packet{In: in, Out: out, Src: p.f.Remote.Address, Dst: p.f.Local.Address, Established: !p.f.Answering})
}

// except adds what is known of the interfaces, and what a command that mends a firewall
// lets through.
func (p *path) except(pkt firewall.Packet) firewall.Packet {
	pkt.Groups, pkt.Label = p.f.Host.Groups, p.label
	pkt.Cluster = []netip.Prefix{p.f.Network, p.f.Subnet, p.f.PeerSubnet}
	return pkt
}

// bridge reports whether there is one.
func (p *path) bridge() bool {
	f, l := p.f, p.f.Host.Bridge
	var v verdict
	switch has := slices.ContainsFunc(l.Addrs, func(a prefix) bool { return a.Addr() == f.Gateway }); {
	case !l.Exists:
		v = broken(cause.BridgeMissing, cause.FixRestart(), "%s does not exist", f.BridgeName)
	case !l.Up:
		v = broken(cause.BridgeDown, cause.FixLinkDown(f.BridgeName), "%s is down", f.BridgeName)
	case f.IPv6: // no interface has the gateway's address
		v = fine("up")
	case !has && !f.Switched:
		v = broken(cause.BridgeDown, cause.FixRestart(), "%s lacks the gateway's address %s", f.BridgeName, f.Gateway)
	default:
		v = fine("up, %s", f.Gateway)
	}
	p.add(whatBridge, f.BridgeName, v)
	return l.Exists
}

// table is where the bridge sends frames for a container.
func (p *path) table(mac, port, want string, whose api.TraceEnd) {
	var v verdict
	switch {
	case mac == "" || want == "":
		v = unknown("the MAC address of %s is unknown", whose)
	case port == "":
		v = fine("%s not learned yet: frames are flooded", mac)
	case port != want:
		v = broken(cause.FDB, cause.FixFDB(mac, want), "the bridge sends frames for %s (%s) to %s instead of %s", whose, mac, port, want)
	default:
		v = fine("%s on port %s", mac, port)
	}
	p.add(whatFDB, whose.String(), v)
}

// frames are the filters inside the bridge.
func (p *path) frames(hooks ...string) {
	f := p.f
	pkt := p.packet(f.Host.HostEnd.Name, "")
	switch {
	case f.Switched:
		pkt.Out, pkt.SrcMAC, pkt.DstMAC = f.Host.RemoteEnd.Name, f.Host.MAC, f.Host.RemoteMAC
	case hooks[0] == "output":
		pkt = p.reply("", f.Host.HostEnd.Name)
		pkt.SrcMAC, pkt.DstMAC = f.Host.Bridge.MAC, f.Host.MAC
	default:
		pkt.SrcMAC, pkt.DstMAC = f.Host.MAC, f.Host.Bridge.MAC
	}
	var hs []firewall.Hook
	for _, h := range hooks {
		hs = append(hs, firewall.Hook{Family: "bridge", Name: h})
	}
	arp := pkt
	arp.ARP = !f.IPv6
	v := worst(
		p.judge(f.Host.Filters, "", pkt, hs, cause.BridgeDrop),
		p.judge(f.Host.Filters, "", arp, hs, cause.BridgeDrop))
	if f.Switched && f.Host.BridgeCall {
		call := p.packet(f.BridgeName, f.BridgeName)
		w := p.judge(f.Host.Filters, f.BridgeName, call, []firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "forward"}, {Family: "ip", Name: "postrouting"}}, cause.BrNetfilter)
		if w.state == api.TraceBroken {
			w.detail = "bridged packets go through iptables (br_netfilter); " + w.detail
		}
		v = worst(v, w)
	}
	p.add(whatFrames, f.BridgeName, v)
}

// forwarding is whether the kernel sends on what comes in by an interface.
func (p *path) forwarding(dev string) {
	if dev == "" {
		return
	}
	if p.f.IPv6 {
		p.add(whatForwarding, dev, p.forwardingIPv6(dev))
		return
	}
	switch on, known := p.f.Host.Forwarding[dev]; {
	case !known:
		p.add(whatForwarding, dev, unknown("net.ipv4.conf.%s.forwarding cannot be read", dev))
	case on != "1":
		p.add(whatForwarding, dev, broken(cause.Forwarding, cause.FixForwarding(dev, dev != p.f.door()), "IP forwarding is off on %s", dev))
	default:
		p.add(whatForwarding, dev, fine("on"))
	}
}

// forward are the host's filters for what it sends on from one interface to another.
func (p *path) forward(in, out string) {
	pkt := p.packet(in, out)
	pkt.AnyDestination = p.f.Remote.Kind == api.TraceOutside && !p.f.Answering
	arrives := in != p.f.door()
	if arrives {
		pkt = p.reply(in, out)
	}
	hooks := []firewall.Hook{{Family: "ip", Name: "prerouting"}, {Family: "ip", Name: "forward"}, {Family: "ip", Name: "postrouting"}}
	beforeNAT := fine("nothing drops")
	if arrives && p.f.Lease.IsValid() {
		// Docker 28 drops packets for a container's Docker address in prerouting. The traced packet gets that destination only
		// after NAT, so evaluate prerouting with the original destination.
		original := pkt
		original.Dst = p.addressBeforeNAT()
		beforeNAT, hooks = p.judge(p.f.Host.Filters, "", original, hooks[:1], cause.ForwardDrop), hooks[1:]
	}
	v := worst(beforeNAT, p.judge(p.f.Host.Filters, "", pkt, hooks, cause.ForwardDrop), p.xfrm(pkt, "fwd", "out"))
	p.add(whatForward, in+" → "+orNothing(out), v)
}

// addressBeforeNAT returns the destination with which packets for a container on a Docker bridge arrive at the host.
func (p *path) addressBeforeNAT() netip.Addr {
	isMasqueraded := !p.f.Answering && p.f.Remote.Kind != api.TraceContainer
	if isMasqueraded && p.f.HostIP.Is4() {
		return p.f.HostIP
	}
	return p.f.Lease
}

func orNothing(s string) string {
	if s == "" {
		return "?"
	}
	return s
}

// hostFilter are the host's filters for what it sends or receives itself.
func (p *path) hostFilter(hook string) {
	f := p.f
	pkt, dev, hooks, dirs := p.packet("", f.Host.Uplink.Name), f.Host.Uplink.Name, []string{"output", "postrouting"}, []string{"out"}
	if hook == "input" {
		pkt, dev, hooks, dirs = p.reply(f.Host.Arrival.Name, ""), f.Host.Arrival.Name, []string{"prerouting", "input"}, []string{"in"}
	}
	if f.SameNode {
		dev, pkt.In, pkt.Out = f.door(), "", ""
	}
	var hs []firewall.Hook
	for _, h := range hooks {
		hs = append(hs, firewall.Hook{Family: "ip", Name: h})
	}
	fromInternet := f.InsideAddress.IsValid() && hook == "input"
	pkt.AnySource = fromInternet && f.Port != 0 // The public address of a NAT changes.
	v := p.judge(f.Host.Filters, dev, pkt, hs, cause.HostFilter)
	if fromInternet && v.fix.Text != "" {
		private := fmt.Sprintf("this connection comes from the internet, so to keep the port private, let the program connect to %s instead", f.InsideAddress)
		v.fix.Caveat = v.fix.Caveat.And(cause.Caveat{Effect: private})
	}
	p.add(whatHostFilter, f.Node, worst(v, p.xfrm(pkt, dirs...)))
}

// xfrm are IPsec policies that block.
func (p *path) xfrm(pkt firewall.Packet, dirs ...string) verdict {
	src, dst := netip.PrefixFrom(pkt.Src, pkt.Src.BitLen()), netip.PrefixFrom(pkt.Dst, pkt.Dst.BitLen())
	for _, b := range p.f.Host.Xfrm {
		exempts := func(a XfrmPolicy) bool { return a.Allow && !a.Part && a.Overrides(b.XfrmPolicy, src, dst) }
		if b.Allow || !slices.Contains(dirs, b.Direction) || !b.Src.Contains(pkt.Src) || !b.Dst.Contains(pkt.Dst) || slices.ContainsFunc(p.f.Host.Xfrm, exempts) {
			continue
		}
		if b.Part {
			return doubt(cause.XfrmDrop, "ip xfrm policy list", "an IPsec policy may block it: %s", b.Text)
		}
		if p.f.Network.Contains(pkt.Src) && p.f.Network.Contains(pkt.Dst) {
			src, dst = p.f.Network, p.f.Network
		}
		return brokenFix(cause.XfrmDrop, b.Except(src, dst), "an IPsec policy blocks it: %s", b.Text)
	}
	return fine("nothing drops")
}

// source is the address under which packets leave the host: the container's own
// inside the network, the host's outside.
func (p *path) source() {
	f := p.f
	if f.Answering {
		return // what answers keeps the address that was asked
	}
	byPlainBridge := f.Lease.IsValid() && f.ConnectedAddress.IsValid() // Docker masquerades all that leaves such a bridge.
	inside := f.Network.Contains(f.Remote.Address) && !byPlainBridge
	pkt := p.packet("", f.Host.Uplink.Name)
	rewrites := f.Host.Filters.Rewrites(pkt)
	certain := len(rewrites) > 0 && rewrites[len(rewrites)-1].Certain
	var v verdict
	switch {
	case inside && f.Lease.IsValid():
		v = fine("translated to %s", f.Lease)
	case inside && f.InDocker: // our rule comes before Docker's
		v = fine("unchanged")
	case inside && certain:
		r := rewrites[len(rewrites)-1]
		v = doubtFix(cause.Masquerade, r.Fix, "packets between containers are masqueraded: %s: %s", r.Where, r.Rule)
	case inside && len(rewrites) > 0:
		v = doubtFix(cause.Masquerade, rewrites[0].Fix, "some packets between containers may be masqueraded: %s: %s", rewrites[0].Where, rewrites[0].Rule)
	case inside:
		v = fine("unchanged")
	case certain:
		v = fine("masqueraded (%s)", strings.TrimPrefix(rewrites[len(rewrites)-1].Where, "nftables chain "))
	case byPlainBridge:
		v = p.dockerMasquerade()
	case len(rewrites) > 0:
		v = doubt(cause.Masquerade, "", "may be masqueraded: %s: %s", rewrites[0].Where, rewrites[0].Rule)
	case !f.Masquerade:
		v = fine("unchanged: masquerade is off in the configuration")
	default:
		v = broken(cause.Masquerade, cause.FixRestart(), "the masquerade rule is missing: packets leave the cluster with the source address %s", f.Local.Address)
	}
	p.add(whatSource, f.Local.String(), v)
}

// dockerMasquerade evaluates packets that leave by the bridge of a connected network. Docker masquerades them, so a
// restart of the agent would not restore the rule.
func (p *path) dockerMasquerade() verdict {
	f := p.f
	bridge := firewall.DockerBridge{Name: f.BridgeName, Masqueraded: netip.PrefixFrom(f.Local.Address, f.Local.Address.BitLen())}
	switch {
	case f.Host.Filters.Masquerades(bridge, f.Host.Uplink.Name, f.Remote.Address):
		return fine("masqueraded by Docker")
	case len(f.Host.Filters.Doubts) > 0:
		return unknown("%s", f.Host.Filters.Doubts[0])
	}
	return brokenFix(cause.DockerRules, f.Host.Filters.FixDockerRules(f.DockerMajor), "no rule masquerades the packets of %s: Docker's own firewall rules are gone, or turned off", f.BridgeName)
}

// uplink is the interface to the wire, and what drops on it.
func (p *path) uplink(l Link, hook string) {
	f := p.f
	if l.Name == "" {
		return
	}
	v := linkDown(l)
	if v.state == api.TraceOK && hook == "egress" && f.Guest != nil && f.Guest.Link.MTU > l.MTU && l.Name == f.Host.DefaultLink {
		v = brokenFix(cause.PathMTU, cause.FixUplinkMTU(l.Name, f.Guest.Link.MTU),
			"mtu %d is below the container's mtu %d", l.MTU, f.Guest.Link.MTU)
	}
	pkt, filters, verb := p.packet("", l.Name), f.Host.TC[l.Name].Egress, "sends"
	if hook == "ingress" {
		pkt, filters, verb = p.reply(l.Name, ""), f.Host.TC[l.Name].Ingress, "receives"
	}
	drops := p.judge(f.Host.Filters, l.Name, pkt, []firewall.Hook{{Family: "netdev", Name: hook}}, cause.IngressDrop)
	p.add(whatUplink, l.Name, worst(v, drops, p.tc(filters, verb)))
}

func linkDown(l Link) verdict {
	switch {
	case !l.Exists:
		return broken(cause.UplinkDown, "", "%s does not exist", l.Name)
	case !l.Up:
		return brokenFix(cause.UplinkDown, cause.FixUplinkDown(l.Name), "%s is down", l.Name)
	case !l.Carrier:
		return broken(cause.UplinkDown, cause.FixCarrier(l.Name), "%s has no carrier", l.Name)
	}
	return fine("up, mtu %d", l.MTU)
}

// resident is the host's neighbour entry of the container.
func (p *path) resident() {
	f, n := p.f, p.f.Host.Resident
	clear := cause.FixNeighbour(f.Local.Address, f.door())
	if f.staticGateway() {
		clear = p.repair()
	}
	var v verdict
	switch {
	case n.MAC != "" && f.Host.MAC != "" && n.MAC != f.Host.MAC && n.Permanent:
		v = broken(cause.Neighbour, clear, "the host's neighbour entry for %s is %s (%s), but the container has %s", f.Local.Address, n.MAC, n.State, f.Host.MAC)
	case n.MAC != "" && f.Host.MAC != "" && n.MAC != f.Host.MAC:
		v = broken(cause.AddressDuplicate, clear, "%s answers for %s on %s, the container has %s", n.MAC, f.Local.Address, f.door(), f.Host.MAC)
	case f.IPv6 && !n.Permanent: // the source filter drops neighbour discovery
		v = broken(cause.Neighbour, clear, "the host lacks the static neighbour entry for %s", f.Local.Address)
	case n.Failed:
		v = doubt(cause.Neighbour, "", "%s did not answer the host's last ARP request", f.Local.Address)
	case !n.Exists:
		v = fine("no neighbour entry yet")
	default:
		v = fine("%s at %s", f.Local.Address, n.MAC)
	}
	p.add(whatNextHop, f.Local.Address.String(), v)
}
