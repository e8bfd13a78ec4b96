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
	"stellar.io/stellar/internal/linux/tcfilter"
)

// This file evaluates the three kinds of filters that several hops have: firewall rules, tc filters and IPsec policies.

// drop is a packet that a firewall rule certainly drops at a hook.
type drop struct {
	hook   firewall.Hook
	packet firewall.Packet
	where  string // the rule's chain
	rule   string
}

// message describes the drop for check, whose findings name no path.
func (d drop) message() string {
	what := fmt.Sprintf("packets from %s to %s", d.packet.Src, d.packet.Dst)
	switch {
	case d.packet.DNS:
		what = fmt.Sprintf("queries from %s to the DNS server at %s", d.packet.Src, d.packet.Dst)
	case d.packet.AnyDestination && d.packet.Dst.Is6():
		what = "containers' IPv6 packets to the outside"
	case d.packet.AnyDestination:
		what = "containers' packets to the outside"
	}
	return fmt.Sprintf("%s drops %s: %s", d.where, what, d.rule)
}

func hooksOf(family string, names ...string) (hooks []firewall.Hook) {
	for _, name := range names {
		hooks = append(hooks, firewall.Hook{Family: family, Name: name})
	}
	return hooks
}

// outgoing returns the packet from the local end to the remote end.
func (p *path) outgoing(in, out string) firewall.Packet {
	f := p.f
	return firewall.Packet{
		In: in, Out: out, Src: f.Local.Address, Dst: f.Remote.Address, Established: f.Answering,
		Groups: f.Host.Groups(), Label: p.label, Cluster: []netip.Prefix{f.Network, f.Subnet, f.PeerSubnet},
	}
}

// incoming returns the packet from the remote end to the local end.
func (p *path) incoming(in, out string) firewall.Packet {
	pkt := p.outgoing(in, out)
	pkt.Src, pkt.Dst, pkt.Established = pkt.Dst, pkt.Src, !pkt.Established
	return pkt
}

// firewall evaluates a ruleset for a packet. If the packet is a request and the path has a port, that port decides
// whether the hop is broken. code is the cause of a drop.
func (p *path) firewall(rules firewall.Ruleset, pkt firewall.Packet, hooks []firewall.Hook, code string) verdict {
	v := firewallAt(rules, pkt, hooks, code)
	isRequest := !pkt.Established && !pkt.ARP && !pkt.DNS
	if p.f.Port == 0 || !isRequest {
		return v
	}
	pkt.Protocol, pkt.Port = "tcp", p.f.Port
	atPort := firewallAt(rules, pkt, hooks, code)
	// The fix for a path that is wholly closed opens the whole path. On a host, it opens only the port.
	isWhollyClosed := v.isBroken() && atPort.isBroken()
	if isWhollyClosed && code != cause.HostFilter {
		return v
	}
	return atPort
}

// firewallAt returns the first rule that certainly drops the packet at one of the hooks, or else the first that may.
func firewallAt(rules firewall.Ruleset, pkt firewall.Packet, hooks []firewall.Hook, code string) verdict {
	v := fine("nothing drops")
	isMainFilter := code == cause.ContainerFilter || code == cause.ForwardDrop || code == cause.HostFilter
	if len(rules.Doubts) > 0 && isMainFilter { // The other hops would only repeat the warning.
		v = warning("", "", "%s", rules.Doubts[0])
	}
	for _, hook := range hooks {
		seen := pkt
		switch hook.Name {
		case "prerouting", "input", "ingress":
			seen.Out = ""
		case "output", "postrouting", "egress":
			seen.In = ""
		}
		for _, found := range rules.Judge(hook, seen) {
			if found.Certain {
				v = brokenFix(code, found.Fix, "%s: %s", found.Where, found.Rule).about(found.Where)
				v.drop = &drop{hook, seen, found.Where, found.Rule}
				return v
			}
			if v.state == api.TraceOK {
				v = warningFix(code, found.Fix, "may drop some packets: %s: %s", found.Where, found.Rule)
			}
		}
	}
	return v
}

// tc evaluates the tc filters on one side of an interface: "ingress" or "egress".
func tc(s *host.Snapshot, dev, side string) verdict {
	v := fine("")
	for _, t := range s.TC[dev] {
		where := fmt.Sprintf("the %s of %s (pref %d, %s)", side, dev, t.Priority, strings.TrimSpace(t.Kind+" "+t.Name))
		switch {
		case t.Side != side:
		case t.DropsAll:
			fix := cause.FixTCFilter(tcfilter.DeleteCommand(dev, side, t.Priority, t.Kind, t.Handle))
			return brokenFix(cause.TCDrop, fix, "a tc filter drops all packets at %s", where)
		case t.MayDrop: // The filter may protect the host, so the fix only shows it.
			show := fmt.Sprintf("tc -s filter show dev %s %s pref %d", dev, side, t.Priority)
			v = warning(cause.TCDrop, show, "a tc filter may drop packets at %s", where)
		}
	}
	return v
}

// xfrm evaluates the host's IPsec policies of the given directions.
func (f *Facts) xfrm(pkt firewall.Packet, directions ...string) verdict {
	src, dst := netip.PrefixFrom(pkt.Src, pkt.Src.BitLen()), netip.PrefixFrom(pkt.Dst, pkt.Dst.BitLen())
	v := fine("nothing drops")
	for _, policy := range f.Host.Xfrm {
		applies := slices.Contains(directions, policy.Direction) && policy.Src.Overlaps(src) && policy.Dst.Overlaps(dst)
		overrides := func(other host.XfrmPolicy) bool {
			return !other.Blocks && !other.Partial && other.Overrides(policy.XfrmPolicy, src, dst)
		}
		if !policy.Blocks || !applies || slices.ContainsFunc(f.Host.Xfrm, overrides) {
			continue
		}
		selector := fmt.Sprintf("from %s to %s (dir %s)", policy.Src, policy.Dst, policy.Direction)
		if policy.Partial {
			v = warning(cause.XfrmDrop, "ip xfrm policy list", "an IPsec policy blocks some packets %s", selector)
			continue
		}
		if f.Network.Overlaps(src) && f.Network.Overlaps(dst) {
			src, dst = f.Network, f.Network
		}
		v = brokenFix(cause.XfrmDrop, policy.Except(src, dst), "an IPsec policy blocks the packets %s", selector)
		return v.about(policy.Dst.String())
	}
	return v
}
