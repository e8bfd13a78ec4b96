package diagnose

import (
	"context"
	"slices"

	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/ipam"
)

// handshake connects from a temporary endpoint to one on another node: in the given network if both nodes
// have it, and else in the default network. It finds what no rule shows, such as a stateful firewall that sees one
// direction of a flow. Unlike the two containers, temporary endpoints have a known port and no filters of their own.
func (b *Backend) handshake(ctx context.Context, p *parts, node, network string, ipv6 bool) trace.Handshake {
	wants := p.Routes.Wants()
	var peer check.Peer
	p.View(func(st *ipam.State) { peer = peersOf(st, b.id.ID, wants)[node] })
	peer.Asked = true
	probes := b.openProbes(ctx, p, network)
	defer probes.close()
	loans, giveBack := probes.borrowTargets(ctx, []check.Peer{peer})
	defer giveBack()
	out := trace.Handshake{Node: b.id.Name, Peer: node, Unsent: "the two nodes have no temporary endpoints in one network"}
	for _, u := range probes.unsent {
		out.Unsent = u.Reason
	}
	for _, from := range slices.Backward(probes.own) {
		for _, l := range loans {
			to, ok := endpointIn(l, from.Network)
			if ipv6 {
				to.Address, ok = to.IPv6Address, to.IPv6Address.IsValid() && from.IPv6Address.IsValid()
			}
			if !ok {
				continue
			}
			ns, err := b.probes.namespace(ctx, p, from.Ref())
			if err != nil {
				out.Unsent = err.Error()
				return out
			}
			defer ns.Close()
			out.Network, out.Unsent = from.Network, ""
			out.Err = ns.Do(func() error { return probeTCP(ctx, to.Address, to.Listens) })
			return out
		}
	}
	return out
}
