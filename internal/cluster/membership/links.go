package membership

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/ipam"
)

// ProveLink implements peerapi.Linked.
func (n *Member) ProveLink(ctx context.Context, c peerapi.Caller, nonce peerapi.Nonce) (int, error) {
	if n.opts.ProveLink == nil {
		return 0, api.Errorf(api.CodeConflict, "this node has no tunnel to compare a link with")
	}
	heard, err := n.opts.ProveLink(ctx, c.Node, nonce)
	if err != nil {
		return 0, api.Errorf(api.CodeConflict, "%w", err)
	}
	return heard, nil
}

// DialLink fails unless the certificate of m answers at exactly this address.
func (n *Member) DialLink(ctx context.Context, m ipam.Node, at netip.Addr) error {
	address, err := n.addressOnLink(m, at)
	if err != nil {
		return err
	}
	return n.Port.Reaches(ctx, m.ID, address)
}

// AskLink has another member do its part of a proof. The call may take any route, so an answer
// does not show that the member has the address.
func (n *Member) AskLink(ctx context.Context, m ipam.Node, at netip.Addr, nonce [16]byte) (heard int, err error) {
	address, err := n.addressOnLink(m, at)
	if err != nil {
		return 0, err
	}
	return n.client(m.ID, address).ProveLink(ctx, nonce)
}

func (n *Member) addressOnLink(m ipam.Node, at netip.Addr) (string, error) {
	known, err := netip.ParseAddrPort(m.Address)
	if err != nil || n.Port == nil {
		return "", api.Errorf(api.CodeUnreachable, "%s has no address", m.Name)
	}
	return netip.AddrPortFrom(at, known.Port()).String(), nil
}
