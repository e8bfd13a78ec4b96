package peerapi

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
)

// InUse is an address of somebody else that a host speaks with.
type InUse struct {
	Addr netip.Addr
	How  string // "an SSH session"
	Keep string // a command that has the host reach it in any case
}

// Hosted is the host of the node that is asked.
type Hosted interface {
	// HostRanges are the blocks that the host uses for something else at present.
	HostRanges(ctx context.Context) ([]netip.Prefix, error)
}

func (h *handler) HostRanges(ctx context.Context, _ *peerv1.HostRangesRequest) (*peerv1.HostRangesResponse, error) {
	list, err := h.backend.HostRanges(ctx)
	return &peerv1.HostRangesResponse{Ranges: wire.Each(list, netip.Prefix.String)}, rpc.Error(err)
}

// HostRanges returns the blocks that the host of the node that is asked uses for
// something else.
func (c *Client) HostRanges(ctx context.Context) ([]netip.Prefix, error) {
	m, err := c.peer().HostRanges(ctx, &peerv1.HostRangesRequest{})
	if err != nil {
		return nil, c.fail(ctx, err)
	}
	return hostRangesFromPB(m.GetRanges())
}

func hostRangesFromPB(list []string) (out []netip.Prefix, _ error) {
	for _, s := range list {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "host range %q is not a CIDR prefix", s)
		}
		out = append(out, p)
	}
	return out, nil
}

func inUseToPB(list []InUse) (out []*peerv1.InUse) {
	for _, u := range list {
		out = append(out, &peerv1.InUse{Address: u.Addr.String(), How: u.How, Keep: u.Keep})
	}
	return out
}

func inUseFromPB(list []*peerv1.InUse) (out []InUse, _ error) {
	for _, m := range list {
		a, err := netip.ParseAddr(m.GetAddress())
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "invalid in-use address %q", m.GetAddress())
		}
		out = append(out, InUse{a, m.GetHow(), m.GetKeep()})
	}
	return out, nil
}
