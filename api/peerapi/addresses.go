package peerapi

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
)

// maxPublicAddresses bounds the result of Client.PublicAddresses.
const maxPublicAddresses = 64

func (h *handler) PublicAddresses(context.Context, *peerv1.PublicAddressesRequest) (*peerv1.PublicAddressesResponse, error) {
	if h.publicAddresses == nil {
		return nil, rpc.Error(api.Errorf(api.CodeConflict, "this node does not report its addresses"))
	}
	addrs, err := h.publicAddresses()
	return &peerv1.PublicAddressesResponse{Addresses: wire.Each(addrs, netip.Addr.String)}, rpc.Error(err)
}

// PublicAddresses returns the first 64 public addresses of the peer's host.
func (c *Client) PublicAddresses(ctx context.Context) (addrs []netip.Addr, err error) {
	m, err := c.peer().PublicAddresses(ctx, &peerv1.PublicAddressesRequest{})
	if err != nil {
		return nil, c.fail(ctx, err)
	}
	texts := m.GetAddresses()
	for _, text := range texts[:min(len(texts), maxPublicAddresses)] {
		addr, err := netip.ParseAddr(text)
		if err != nil || !addr.IsGlobalUnicast() {
			return nil, api.Errorf(api.CodeInvalid, "invalid public address %.80q", text)
		}
		addrs = append(addrs, addr.Unmap().WithZone(""))
	}
	return addrs, nil
}
