package peerapi

import (
	"context"
	"net/netip"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
)

// Subnets is what an infrastructure router knows of the cluster.
type Subnets struct {
	Network netip.Prefix   `json:"network"`          // the whole cluster's
	Others  []netip.Prefix `json:"others,omitempty"` // the networks outside that range
	Subnets []SubnetAt     `json:"subnets"`          // by their addresses
	Servers []MemberInfo   `json:"servers"`          // that tell about them
}

// SubnetAt is where a node's containers are.
type SubnetAt struct {
	Subnet netip.Prefix `json:"subnet"`
	Node   string       `json:"node"`
	Link   netip.Addr   `json:"link"` // the node's address on its own link; zero: not known
}

// Routing is what infrastructure routers ask.
type Routing interface {
	// WatchSubnets calls send with all subnets, and again whenever they have changed, until ctx
	// ends, send fails, or this node's state may be old.
	WatchSubnets(ctx context.Context, c Caller, send func(Subnets) error) error
}

func (h *handler) WatchSubnets(ctx context.Context, _ *peerv1.WatchSubnetsRequest, out *connect.ServerStream[peerv1.WatchSubnetsResponse]) error {
	err := h.backend.WatchSubnets(ctx, caller(ctx), func(s Subnets) error { return out.Send(subnetsToPB(s)) })
	return rpc.Error(err)
}

// WatchSubnets calls each with what the other node tells, until ctx ends or the other node does
// not tell any more. It always returns an error.
func (c *Client) WatchSubnets(ctx context.Context, each func(Subnets)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.peer().WatchSubnets(ctx, &peerv1.WatchSubnetsRequest{})
	if err != nil {
		return c.fail(ctx, err)
	}
	defer func() {
		cancel() // else Close would wait for the stream's end
		_ = stream.Close()
	}()
	for stream.Receive() {
		s, err := subnetsFromPB(stream.Msg())
		if err != nil {
			return err
		}
		each(s)
	}
	if err := stream.Err(); err != nil {
		return c.fail(ctx, err)
	}
	return api.Errorf(api.CodeUnreachable, "%s closed the stream", c.name)
}

func subnetsToPB(s Subnets) *peerv1.WatchSubnetsResponse {
	m := &peerv1.WatchSubnetsResponse{Network: prefixText(s.Network), Others: wire.Each(s.Others, netip.Prefix.String)}
	for _, at := range s.Subnets {
		p := &peerv1.SubnetAt{Subnet: at.Subnet.String(), Node: at.Node}
		if at.Link.IsValid() {
			p.Link = at.Link.String()
		}
		m.Subnets = append(m.Subnets, p)
	}
	m.Servers = wire.Each(s.Servers, memberToPB)
	return m
}

func subnetsFromPB(m *peerv1.WatchSubnetsResponse) (s Subnets, err error) {
	if s.Network, err = netip.ParsePrefix(m.GetNetwork()); err != nil {
		return s, api.Errorf(api.CodeInternal, "the answer has no network: %w", err)
	}
	for _, text := range m.GetOthers() {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return s, api.Errorf(api.CodeInternal, "invalid network in the answer: %w", err)
		}
		s.Others = append(s.Others, p)
	}
	for _, p := range m.GetSubnets() {
		at := SubnetAt{Node: p.GetNode()}
		if at.Subnet, err = netip.ParsePrefix(p.GetSubnet()); err != nil {
			return s, api.Errorf(api.CodeInternal, "invalid subnet in the answer: %w", err)
		}
		at.Link, _ = netip.ParseAddr(p.GetLink())
		s.Subnets = append(s.Subnets, at)
	}
	s.Servers = membersFromPB(m.GetServers())
	return s, nil
}
