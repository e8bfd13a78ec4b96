package server

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// Clients are machines outside the cluster that members let in.
type Clients interface {
	// AddClient lets one in; s is complete, and s.Via an id. A conflict when the name is taken,
	// and when the member cannot be called or, without s.Via, none can. The same client again
	// changes nothing.
	AddClient(ctx context.Context, s api.ClientSpec) (api.ClientAccess, error)
	// Clients lists them; their connections are known by the members that they call.
	Clients(ctx context.Context) ([]api.Client, error)
	// RemoveClient cuts one off; api.CodeNotFound.
	RemoveClient(ctx context.Context, name string) (api.Client, error)
}

type clientsHandler struct{ *Server }

func (h clientsHandler) Add(ctx context.Context, m *stellarv1.ClientsAddRequest) (*stellarv1.ClientsAddResponse, error) {
	s := wire.ToClientSpec(m)
	if !ipam.ValidClientName(s.Name) {
		return nil, api.Errorf(api.CodeInvalid, "invalid client name %s", quoted(s.Name)).
			WithHint("use letters, digits, '.', '-' and '_', and start with a letter or digit")
	}
	if s.Key == ([32]byte{}) {
		return nil, api.Errorf(api.CodeInvalid, "invalid WireGuard key: must be 32 bytes")
	}
	if s.Via != "" {
		n, err := nodesHandler(h).resolve(ctx, s.Via)
		if err != nil {
			return nil, err
		}
		s.Via = n.ID
	}
	a, err := h.backend.AddClient(ctx, s)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "client added on request", "client", a.Name, "address", a.Address, "via", a.Via)
	return wire.FromClientAccess(a), nil
}

func (h clientsHandler) List(ctx context.Context, _ *stellarv1.ClientsListRequest) (*stellarv1.ClientsListResponse, error) {
	all, err := h.backend.Clients(ctx)
	all = slices.SortedFunc(slices.Values(all), func(a, b api.Client) int { return cmp.Compare(a.Name, b.Name) })
	return &stellarv1.ClientsListResponse{Clients: wire.Each(all, wire.FromClient)}, err
}

func (h clientsHandler) Remove(ctx context.Context, m *stellarv1.ClientsRemoveRequest) (*stellarv1.ClientsRemoveResponse, error) {
	c, err := h.backend.RemoveClient(ctx, m.GetName())
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "client removed on request", "client", c.Name, "address", c.Address, "via", c.Via)
	return &stellarv1.ClientsRemoveResponse{Client: wire.FromClient(c)}, nil
}
