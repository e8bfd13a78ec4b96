package noderules

import (
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// These sets hold Node.TunnelTo and Node.TunnelFrom. IPv6 needs neither, because it always uses the tunnel.
const tunnelToSet, tunnelFromSet = "tunnelled", "tunnel-only"

// requireTunnelFrom drops unencrypted packets that claim to come from a peer that uses the tunnel. It runs before routing,
// so that one rule covers all destinations, and before connection tracking, so that a forged packet changes no connection.
func (b *builder) requireTunnelFrom() []rules.Rule {
	if len(b.TunnelFrom) == 0 {
		return nil
	}
	fromPeer := rules.In(b.ip.rangeSet(tunnelFromSet, spansOf(b.TunnelFrom...)), rules.Source)
	return ipv4Only(rule("from this peer by the tunnel only", nearby(rules.Source, b.TunnelFrom...), notIn(b.Tunnel), notIn("lo"), fromPeer, deny()))
}

// requireTunnelTo keeps packets from leaving unencrypted when the tunnel or its routes are gone. It uses a hash set with
// one rule for each prefix length, because the kernel changes the elements of a hash set atomically.
func (b *builder) requireTunnelTo(condition rules.Expr) (list []rules.Rule) {
	keys := b.ip.set(rules.Set{Name: tunnelToSet, Key: []rules.Type{rules.IPv4Addr, rules.IPv4Addr}})
	byLength := map[int][]netip.Prefix{}
	for _, p := range b.TunnelTo {
		keys[prefixKey(p)] = ""
		byLength[p.Bits()] = append(byLength[p.Bits()], p)
	}
	for _, bits := range slices.Sorted(maps.Keys(byLength)) {
		toPeer := rules.In(tunnelToSet, rules.Destination.First(bits), rules.Destination.Last(bits))
		list = append(list, rule("by the tunnel or not at all", nearby(rules.Destination, byLength[bits]...), notOut(b.Tunnel), condition, toPeer, deny()))
	}
	return ipv4Only(list...)
}

// answerProbes returns a rule that answers other nodes' liveness probes on the tunnel with a TCP reset. The rule runs
// before the host's firewall, which might drop the probes. It works even while the agent is stopped.
func (b *builder) answerProbes() []rules.Rule {
	if b.Tunnel == "" || b.ProbePort == 0 {
		return nil
	}
	return oneRule("other nodes' probes", in(b.Tunnel), toPort(unix.IPPROTO_TCP, b.ProbePort), rules.In(b.nodeAddrs(), rules.Source), rules.Reset())
}

// dropRedirects drops the ICMP redirects that the kernel sends when a packet leaves by the interface on which it has
// arrived. That happens on a relay, and for IPv6 on the bridge. The tunnel's own sysctl is not enough, because the
// kernel also sends redirects if the sysctl for all interfaces is on.
func (b *builder) dropRedirects() []rules.Rule {
	list := oneRule("a redirect to containers", rules.Only(rules.IPv6), toContainers(), rules.IsRedirect(), rules.Drop())
	if b.Tunnel != "" {
		list = append(list, rule("a redirect into the tunnel", out(b.Tunnel), rules.IsRedirect(), rules.Drop()))
	}
	return list
}
