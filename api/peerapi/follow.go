package peerapi

import (
	"context"

	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// Followed are the nodes that follow the one that is asked.
type Followed interface {
	Followers(ctx context.Context) ([]raftstore.FollowerStat, error)
}

func (h *handler) Followers(ctx context.Context, _ *peerv1.FollowersRequest) (*peerv1.FollowersResponse, error) {
	list, err := h.backend.Followers(ctx)
	return &peerv1.FollowersResponse{Followers: wire.Each(list, func(f raftstore.FollowerStat) *peerv1.Follower {
		return &peerv1.Follower{Id: string(f.Node), Behind: f.Behind}
	})}, rpc.Error(err)
}

// Followers returns the nodes that follow the one that is asked, at present.
func (c *Client) Followers(ctx context.Context) ([]raftstore.FollowerStat, error) {
	m, err := c.peer().Followers(ctx, &peerv1.FollowersRequest{})
	return wire.Each(m.GetFollowers(), func(f *peerv1.Follower) raftstore.FollowerStat {
		return raftstore.FollowerStat{Node: ipam.NodeID(f.GetId()), Behind: f.GetBehind()}
	}), c.fail(ctx, err)
}
