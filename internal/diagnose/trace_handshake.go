package diagnose

import (
	"context"
	"slices"

	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/ipam"
)

// handshake opens a TCP connection between temporary endpoints on this node and on another node. It uses the given
// network if both nodes have it, and the default network otherwise.
//
// A real connection finds faults that reading the rules cannot, such as a stateful firewall that sees only one
// direction. Temporary endpoints are used because, unlike containers, they listen on a known port and have no firewall.
func (b *Backend) handshake(ctx context.Context, p *parts, node, network string, ipv6 bool) trace.Handshake {
	wants := p.Routes.Wants()
	var peer check.Peer
	p.View(func(st *ipam.State) { peer = peersOf(st, b.id.ID, wants)[node] })
	peer.Asked = true
	probes := b.openProbes(ctx, p, network)
	defer probes.close()
	targets, release := probes.requestTargets(ctx, []check.Peer{peer})
	defer release()
	out := trace.Handshake{Node: b.id.Name, Peer: node, Unsent: "the two nodes have no temporary endpoints in one network"}
	for _, u := range probes.unsent {
		out.Unsent = u.Reason
	}
	for _, from := range slices.Backward(probes.own) {
		for _, l := range targets {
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
