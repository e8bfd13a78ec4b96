package node

import (
	"context"

	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/routes"
)

// runForwards keeps the forwarded ports until ctx ends.
func (n *Node) runForwards(ctx context.Context, p *parts) error {
	return p.Forwards.Run(ctx, forwards.Sources{
		Cluster: p.Member, Own: p.offers.Load(), Zone: p.names.Load(), Net: p.Net, Tunnel: p.Ways,
		Peers:   func() []routes.Peer { return p.wants.Load().Peers },
		Monitor: n.peers,
	})
}
