package peerapi

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
	"stellar.io/stellar/ipam"
)

// HostsFunc returns an encoded report that lists this node's endpoints and their DNS names. leaderless is true if the
// calling node has no Raft leader.
type HostsFunc func(caller ipam.NodeID, leaderless bool) (report []byte, err error)

func (h *handler) Hosts(ctx context.Context, m *peerv1.HostsRequest) (*peerv1.HostsResponse, error) {
	if h.hosts == nil {
		return nil, rpc.Error(api.Errorf(api.CodeConflict, "this node has no endpoints"))
	}
	report, err := h.hosts(caller(ctx).Node, m.GetLeaderless())
	return &peerv1.HostsResponse{Report: report}, rpc.Error(err)
}

// Hosts returns the encoded report of the peer's endpoints.
func (c *Client) Hosts(ctx context.Context, leaderless bool) (report []byte, err error) {
	m, err := c.peer().Hosts(ctx, &peerv1.HostsRequest{Leaderless: leaderless})
	return m.GetReport(), c.fail(ctx, err)
}
