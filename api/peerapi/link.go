package peerapi

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
)

// Nonce is in each packet of one proof.
type Nonce [16]byte

// Linked is the link that two nodes may both be on.
type Linked interface {
	// ProveLink sends packets of this node's subnet to that of c by the link, while c
	// does the same, and returns how many arrived.
	ProveLink(ctx context.Context, c Caller, nonce Nonce) (heard int, err error)
	// FindMe calls c, at the address that it knows itself by and at the one that it calls
	// from, and returns where it answers, "": nowhere.
	FindMe(ctx context.Context, c Caller, address string) (reached string, err error)
}

func (h *handler) ProveLink(ctx context.Context, m *peerv1.ProveLinkRequest) (*peerv1.ProveLinkResponse, error) {
	if len(m.GetNonce()) != len(Nonce{}) {
		return nil, rpc.Error(api.Errorf(api.CodeInvalid, "invalid nonce size: %d bytes", len(m.GetNonce())))
	}
	heard, err := h.backend.ProveLink(ctx, caller(ctx), Nonce(m.GetNonce()))
	return &peerv1.ProveLinkResponse{Heard: uint32(heard)}, rpc.Error(err)
}

func (h *handler) FindMe(ctx context.Context, m *peerv1.FindMeRequest) (*peerv1.FindMeResponse, error) {
	reached, err := h.backend.FindMe(ctx, caller(ctx), m.GetAddress())
	return &peerv1.FindMeResponse{Reached: reached}, rpc.Error(err)
}

// FindMe has the other node call this one, and returns where it is reached, "": nowhere.
func (c *Client) FindMe(ctx context.Context, address string) (reached string, err error) {
	m, err := c.peer().FindMe(ctx, &peerv1.FindMeRequest{Address: address})
	return m.GetReached(), c.fail(ctx, err)
}

// ProveLink has the other node do its part of a proof.
func (c *Client) ProveLink(ctx context.Context, nonce Nonce) (heard int, err error) {
	m, err := c.peer().ProveLink(ctx, &peerv1.ProveLinkRequest{Nonce: nonce[:]})
	return int(m.GetHeard()), c.fail(ctx, err)
}
