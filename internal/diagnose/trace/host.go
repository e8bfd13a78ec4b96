package trace

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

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
	pkt.Groups, pkt.Label = p.f.Host.Groups(), p.label
	pkt.Cluster = []netip.Prefix{p.f.Network, p.f.Subnet, p.f.PeerSubnet}
	return pkt
}

// frames are the filters inside the bridge.
func (p *path) frames(hooks ...string) {
	f := p.f
	pkt := p.packet(f.HostIfname, "")
	switch {
	case f.Switched:
		pkt.Out, pkt.SrcMAC, pkt.DstMAC = f.RemoteIfname, f.MAC, f.RemoteMAC
	case hooks[0] == "output":
		pkt = p.reply("", f.HostIfname)
		pkt.SrcMAC, pkt.DstMAC = f.link(f.BridgeName).HardwareAddr.String(), f.MAC
	default:
		pkt.SrcMAC, pkt.DstMAC = f.MAC, f.link(f.BridgeName).HardwareAddr.String()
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
	if f.Switched && f.Host.Sysctls.BridgeNetfilter {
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
	switch on, known := p.f.Host.Forwards(dev); {
	case !known:
		p.add(whatForwarding, dev, unknown("net.ipv4.conf.%s.forwarding cannot be read", dev))
	case !on:
		p.add(whatForwarding, dev, broken(cause.Forwarding, cause.FixForwarding(dev, dev != p.f.gatewayDev()), "IP forwarding is off on %s", dev))
	default:
		p.add(whatForwarding, dev, fine("on"))
	}
}

// forward are the host's filters for what it sends on from one interface to another.
func (p *path) forward(in, out string) {
	pkt := p.packet(in, out)
	pkt.AnyDestination = p.f.Remote.Kind == api.TraceOutside && !p.f.Answering
	arrives := in != p.f.gatewayDev()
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
	pkt, dev, hooks, dirs := p.packet("", f.Uplink().Name), f.Uplink().Name, []string{"output", "postrouting"}, []string{"out"}
	if hook == "input" {
		pkt, dev, hooks, dirs = p.reply(f.arrival().Name, ""), f.arrival().Name, []string{"prerouting", "input"}, []string{"in"}
	}
	if f.SameNode {
		dev, pkt.In, pkt.Out = f.gatewayDev(), "", ""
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
		exempts := func(a host.XfrmPolicy) bool { return !a.Blocks && !a.Partial && a.Overrides(b.XfrmPolicy, src, dst) }
		if !b.Blocks || !slices.Contains(dirs, b.Direction) || !b.Src.Contains(pkt.Src) || !b.Dst.Contains(pkt.Dst) || slices.ContainsFunc(p.f.Host.Xfrm, exempts) {
			continue
		}
		policy := fmt.Sprintf("src %s dst %s dir %s", b.Src, b.Dst, b.Direction)
		if b.Partial {
			return doubt(cause.XfrmDrop, "ip xfrm policy list", "an IPsec policy may block it: %s", policy)
		}
		if p.f.Network.Contains(pkt.Src) && p.f.Network.Contains(pkt.Dst) {
			src, dst = p.f.Network, p.f.Network
		}
		return brokenFix(cause.XfrmDrop, b.Except(src, dst), "an IPsec policy blocks it: %s", policy)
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
	pkt := p.packet("", f.Uplink().Name)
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
	case f.Host.Filters.Masquerades(bridge, f.Uplink().Name, f.Remote.Address):
		return fine("masqueraded by Docker")
	case len(f.Host.Filters.Doubts) > 0:
		return unknown("%s", f.Host.Filters.Doubts[0])
	}
	return brokenFix(cause.DockerRules, f.Host.Filters.FixDockerRules(f.DockerMajor), "no rule masquerades the packets of %s: Docker's own firewall rules are gone, or turned off", f.BridgeName)
}

// uplink is the interface to the wire, and what drops on it.
func (p *path) uplink(l nlx.Link, hook string) {
	f := p.f
	if l.Name == "" {
		return
	}
	v := linkDown(l)
	byDefault, _ := f.Host.DefaultLink()
	if v.state == api.TraceOK && hook == "egress" && f.ContainerLink().MTU > l.MTU && l.Name == byDefault.Name {
		v = brokenFix(cause.PathMTU, cause.FixUplinkMTU(l.Name, f.ContainerLink().MTU),
			"mtu %d is below the container's mtu %d", l.MTU, f.ContainerLink().MTU)
	}
	pkt := p.packet("", l.Name)
	if hook == "ingress" {
		pkt = p.reply(l.Name, "")
	}
	drops := p.judge(f.Host.Filters, l.Name, pkt, []firewall.Hook{{Family: "netdev", Name: hook}}, cause.IngressDrop)
	p.add(whatUplink, l.Name, worst(v, drops, tc(f.Host, l.Name, hook)))
}

func linkDown(l nlx.Link) verdict {
	switch {
	case l.Index == 0:
		return broken(cause.UplinkDown, "", "%s does not exist", l.Name)
	case !l.Up():
		return brokenFix(cause.UplinkDown, cause.FixUplinkDown(l.Name), "%s is down", l.Name)
	case !l.Running():
		return broken(cause.UplinkDown, cause.FixCarrier(l.Name), "%s has no carrier", l.Name)
	}
	return fine("up, mtu %d", l.MTU)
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
				return brokenFix(code, f.Fix, "%s: %s", f.Where, f.Rule).about(f.Where)
			}
			if out.state == api.TraceOK {
				out = doubtFix(code, f.Fix, "may drop some packets: %s: %s", f.Where, f.Rule)
			}
		}
	}
	return out
}

// tc evaluates the tc filters on one side of an interface: "ingress" or "egress".
func tc(s *host.Snapshot, dev, side string) verdict {
	out := fine("")
	for _, t := range s.TC[dev] {
		where := fmt.Sprintf("the %s of %s (pref %d, %s)", side, dev, t.Priority, strings.TrimSpace(t.Kind+" "+t.Name))
		switch {
		case t.Side != side:
		case t.DropsAll:
			fix := cause.FixTCFilter(tcfilter.DeleteCommand(dev, side, t.Priority, t.Kind, t.Handle))
			return brokenFix(cause.TCDrop, fix, "a tc filter drops all packets at %s", where)
		case t.MayDrop: // The filter may protect the host, so the fix only shows it.
			show := fmt.Sprintf("tc -s filter show dev %s %s pref %d", dev, side, t.Priority)
			out = doubt(cause.TCDrop, show, "a tc filter may drop packets at %s", where).asWarning()
		}
	}
	return out
}
