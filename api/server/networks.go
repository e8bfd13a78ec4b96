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

// Networks are address spaces with walls between them. Each change returns when the nodes
// that answer follow it, and says which do not.
type Networks interface {
	// CreateNetwork makes one. The same network again changes nothing.
	CreateNetwork(ctx context.Context, s api.NetworkSpec) (api.NetworkDetail, error)
	Networks(ctx context.Context) ([]api.Network, []api.NetworkGrant, error)
	Network(ctx context.Context, name string) (api.NetworkDetail, error)
	SetNetwork(ctx context.Context, c api.NetworkChange) (api.NetworkDetail, error)
	RemoveNetwork(ctx context.Context, name string, force bool) error
	// AllowNetwork and DenyNetwork return the network that connections lead to.
	AllowNetwork(ctx context.Context, g ipam.Grant) (api.NetworkDetail, error)
	DenyNetwork(ctx context.Context, g ipam.Grant) (api.NetworkDetail, error)
	// NetworksInForce waits until this node follows the state of an index, as long as ctx
	// lasts. It returns the index that it follows, and why it is an earlier one, or else
	// why its Docker lacks the network that has changed.
	NetworksInForce(ctx context.Context, index uint64) (uint64, string, error)
}

type networksHandler struct{ *Server }

// detail answers with a network in order.
func detail(d api.NetworkDetail, err error) (*stellarv1.NetworksInspectResponse, error) {
	slices.SortFunc(d.Members, func(a, b api.NetworkNode) int { return cmp.Compare(a.Node, b.Node) })
	return wire.FromNetworkDetail(d), err
}

// parseAllowFrom returns the canonical form of a request's allow_from, which may be empty.
func parseAllowFrom(text string) (ipam.AllowFrom, error) {
	if text == "" {
		return "", nil
	}
	return ipam.ParseAllowFrom(text)
}

func (h networksHandler) Create(ctx context.Context, m *stellarv1.NetworksCreateRequest) (*stellarv1.NetworksInspectResponse, error) {
	s := wire.ToNetworkSpec(m)
	if m.GetSubnet() != "" && !s.Subnet.IsValid() {
		return nil, api.Errorf(api.CodeInvalid, "invalid subnet %s: use a prefix like 172.31.0.0/20", quoted(m.GetSubnet()))
	}
	var err error
	if s.AllowFrom, err = parseAllowFrom(m.GetAllowFrom()); err != nil {
		return nil, err
	}
	d, err := h.backend.CreateNetwork(ctx, s)
	if err == nil {
		h.audit(ctx, "network created on request", "network", d.Name, "subnet", d.Subnet, "allow_from", d.AllowFrom, "discovery", d.Discovery, "exit", d.Exit)
	}
	return detail(d, err)
}

func (h networksHandler) List(ctx context.Context, _ *stellarv1.NetworksListRequest) (*stellarv1.NetworksListResponse, error) {
	all, grants, err := h.backend.Networks(ctx)
	slices.SortFunc(all, func(a, b api.Network) int { return cmp.Compare(a.Name, b.Name) })
	return &stellarv1.NetworksListResponse{Networks: wire.Each(all, wire.FromNetwork), Grants: wire.Each(grants, wire.FromNetworkGrant)}, err
}

func (h networksHandler) Inspect(ctx context.Context, m *stellarv1.NetworksInspectRequest) (*stellarv1.NetworksInspectResponse, error) {
	return detail(h.backend.Network(ctx, m.GetName()))
}

func (h networksHandler) Set(ctx context.Context, m *stellarv1.NetworksSetRequest) (*stellarv1.NetworksInspectResponse, error) {
	c := wire.ToNetworkChange(m)
	var err error
	if c.AllowFrom, err = parseAllowFrom(m.GetAllowFrom()); err != nil {
		return nil, err
	}
	if m.GetAddSubnet() != "" && !c.AddSubnet.IsValid() {
		return nil, api.Errorf(api.CodeInvalid, "invalid subnet %s: use a prefix like 172.31.0.0/20", quoted(m.GetAddSubnet()))
	}
	d, err := h.backend.SetNetwork(ctx, c)
	if err == nil {
		h.audit(ctx, "network changed on request", "network", d.Name, "internal", d.Internal, "namespaces", d.Namespaces, "allow_from", d.AllowFrom, "subnets", d.Subnets, "discovery", d.Discovery, "exit", d.Exit)
	}
	return detail(d, err)
}

func (h networksHandler) Remove(ctx context.Context, m *stellarv1.NetworksRemoveRequest) (*stellarv1.NetworksRemoveResponse, error) {
	if err := h.backend.RemoveNetwork(ctx, m.GetName(), m.GetForce()); err != nil {
		return nil, err
	}
	h.audit(ctx, "network removed on request", "network", m.GetName(), "force", m.GetForce())
	return &stellarv1.NetworksRemoveResponse{}, nil
}

func (h networksHandler) Allow(ctx context.Context, m *stellarv1.NetworksAllowRequest) (*stellarv1.NetworksInspectResponse, error) {
	return h.grant(ctx, m.GetGrant(), "connections between networks allowed on request", h.backend.AllowNetwork)
}

func (h networksHandler) Deny(ctx context.Context, m *stellarv1.NetworksDenyRequest) (*stellarv1.NetworksInspectResponse, error) {
	return h.grant(ctx, m.GetGrant(), "connections between networks denied on request", h.backend.DenyNetwork)
}

func (h networksHandler) grant(ctx context.Context, m *stellarv1.NetworkGrant, what string, do func(context.Context, ipam.Grant) (api.NetworkDetail, error)) (*stellarv1.NetworksInspectResponse, error) {
	g, err := wire.ToNetworkGrant(m).Grant()
	if err != nil {
		return nil, err
	}
	d, err := do(ctx, g)
	if err == nil {
		h.audit(ctx, what, "from", m.GetFrom(), "to", m.GetTo(), "port", m.GetPort())
	}
	return detail(d, err)
}

func (h networksHandler) InForce(ctx context.Context, m *stellarv1.NetworksInForceRequest) (*stellarv1.NetworksInForceResponse, error) {
	index, problem, err := h.backend.NetworksInForce(ctx, m.GetIndex())
	return &stellarv1.NetworksInForceResponse{Index: index, Problem: problem}, err
}
