package noderules

import (
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/rules"
)

// These nftables sets list the IPv4 subnets whose traffic must use the tunnel. tunnelToSet holds the destinations
// (Node.TunnelTo), and tunnelFromSet holds the sources (Node.TunnelFrom). IPv6 needs no such lists, because it always
// uses the tunnel.
const tunnelToSet, tunnelFromSet = "tunnelled", "tunnel-only"

// requireTunnelFrom drops unencrypted packets that claim to come from a peer that uses the tunnel. It runs before routing,
// so that one rule covers all destinations, and before connection tracking, so that a forged packet changes no connection.
func (b *builder) requireTunnelFrom() []rules.Rule {
	if len(b.TunnelFrom) == 0 {
		return nil
	}
	fromPeer := rules.In(b.ip.rangeSet(tunnelFromSet, spansOf(b.TunnelFrom...)), rules.Source)
	return ipv4Only(rule("drop unencrypted packets from peers that must use the tunnel", nearby(rules.Source, b.TunnelFrom...), notIn(b.Tunnel), notIn("lo"), fromPeer, deny()))
}

// requireTunnelTo returns rules that keep packets from leaving unencrypted when the tunnel or its routes are gone.
//
// The subnets are stored in a hash set rather than an interval set. The kernel updates a hash set atomically, so no
// packet can slip through during a change. A hash set supports only exact matches, so each prefix length needs its own
// rule.
func (b *builder) requireTunnelTo(condition rules.Expr) (list []rules.Rule) {
	keys := b.ip.set(rules.Set{Name: tunnelToSet, Key: []rules.Type{rules.IPv4Addr, rules.IPv4Addr}})
	byLength := map[int][]netip.Prefix{}
	for _, p := range b.TunnelTo {
		keys[prefixKey(p)] = ""
		byLength[p.Bits()] = append(byLength[p.Bits()], p)
	}
	for _, bits := range slices.Sorted(maps.Keys(byLength)) {
		toPeer := rules.In(tunnelToSet, rules.Destination.First(bits), rules.Destination.Last(bits))
		list = append(list, rule("drop packets that would bypass the tunnel", nearby(rules.Destination, byLength[bits]...), notOut(b.Tunnel), condition, toPeer, deny()))
	}
	return ipv4Only(list...)
}

// answerProbes returns a rule that answers other nodes' liveness probes with a TCP reset, on every path. The rule runs
// before the host's firewall, which might drop the probes. It works even while the agent is stopped.
func (b *builder) answerProbes() []rules.Rule {
	if b.ProbePort == 0 {
		return nil
	}
	return oneRule("answer other nodes' liveness probes", toPort(unix.IPPROTO_TCP, b.ProbePort), rules.In(b.nodeAddrs(), rules.Source), rules.Reset())
}

// dropRedirects returns rules that drop the host's ICMP redirects. The kernel sends a redirect when it routes a packet
// back out of the incoming interface. That happens on a relay's tunnel, and for IPv6 on the bridge.
//
// Setting the sysctl send_redirects to 0 on the tunnel would not be enough, because the kernel still sends redirects
// while net.ipv4.conf.all.send_redirects is 1.
func (b *builder) dropRedirects() []rules.Rule {
	list := oneRule("drop ICMP redirects to containers", rules.Only(rules.IPv6), toContainers(), rules.IsRedirect(), rules.Drop())
	if b.Tunnel != "" {
		list = append(list, rule("drop ICMP redirects into the tunnel", out(b.Tunnel), rules.IsRedirect(), rules.Drop()))
	}
	return list
}
