package membership

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// FetchHosts asks another member at an address for its endpoints; see peerapi.Client.Hosts.
func (n *Member) FetchHosts(ctx context.Context, id ipam.NodeID, at netip.AddrPort, leaderless bool) ([]byte, error) {
	if n.Port == nil {
		return nil, api.Errorf(api.CodeUnreachable, "this node has no node-to-node port")
	}
	return n.client(id, at.String()).Hosts(ctx, leaderless)
}
