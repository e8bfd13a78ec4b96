package server

import (
	"cmp"
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// Ports manages the forwarded ports of the cluster.
type Ports interface {
	// AddPortForward adds a forward and waits until the port answers. If the port does not answer within a few seconds,
	// the forward is returned with its Problem field set. The call fails with api.CodeConflict if the port is taken or
	// the listening node cannot reach the target.
	AddPortForward(ctx context.Context, s api.PortForwardSpec) (api.PortForward, error)
	// PortForwards lists the forwarded ports of all nodes. If another node asks, it lists only the forwards that
	// involve this node, with the problems that this node detects.
	PortForwards(ctx context.Context, q api.PortForwardQuery) ([]api.PortForward, error)
	// RemovePortForward removes a forward and waits until the port is closed. The result's Problem is set if the
	// closing was not confirmed. It fails with api.CodeNotFound if there is no such forward.
	RemovePortForward(ctx context.Context, node, port string) (api.PortForward, error)
}

type portsHandler struct{ *Server }

func (h portsHandler) Add(ctx context.Context, m *stellarv1.PortsAddRequest) (*stellarv1.PortsAddResponse, error) {
	f, err := h.backend.AddPortForward(ctx, wire.ToPortForwardSpec(m))
	if err != nil {
		return nil, err
	}
	if !m.GetDryRun() {
		h.audit(ctx, "port forwarded on request", "node", f.Node, "port", f.Listen(), "network", f.Network, "target", f.Destination(),
			"allowFrom", cmp.Or(f.AllowFrom, ipam.AllowAny), "pinnedTo", f.PinnedTo, "masquerade", f.Masquerade)
	}
	return &stellarv1.PortsAddResponse{Port: wire.FromPortForward(f)}, nil
}

func (h portsHandler) List(ctx context.Context, m *stellarv1.PortsListRequest) (*stellarv1.PortsListResponse, error) {
	all, err := h.backend.PortForwards(ctx, wire.ToPortForwardQuery(m))
	return &stellarv1.PortsListResponse{Ports: wire.Each(all, wire.FromPortForward)}, err
}

func (h portsHandler) Remove(ctx context.Context, m *stellarv1.PortsRemoveRequest) (*stellarv1.PortsRemoveResponse, error) {
	f, err := h.backend.RemovePortForward(ctx, m.GetNode(), m.GetPort())
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "forwarded port removed on request", "node", f.Node, "port", f.Listen())
	return &stellarv1.PortsRemoveResponse{Port: wire.FromPortForward(f)}, nil
}
