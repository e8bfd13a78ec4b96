package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// PublicPorts reports what the internet can reach.
//
// A request from a user covers all nodes. A request from another node covers only this node. Both calls succeed without
// a Raft leader, and report a node that does not answer in api.PublicView.Gaps.
type PublicPorts interface {
	// PublicPorts lists the forwarded and published ports that are open at a public address.
	PublicPorts(ctx context.Context) (api.PublicView, error)
	// PreviewPortForward describes what the forwarded port would make public. The view lists that port once for each node
	// that runs its target, even if the listening node has no known public address. The view is empty if f admits no
	// client on the internet.
	PreviewPortForward(ctx context.Context, f api.PortForward) (api.PublicView, error)
}

func (h portsHandler) Public(ctx context.Context, _ *stellarv1.PortsPublicRequest) (*stellarv1.PortsPublicResponse, error) {
	view, err := h.backend.PublicPorts(ctx)
	return &stellarv1.PortsPublicResponse{View: wire.FromPublicView(view)}, err
}

func (h portsHandler) Preview(ctx context.Context, m *stellarv1.PortsPreviewRequest) (*stellarv1.PortsPreviewResponse, error) {
	view, err := h.backend.PreviewPortForward(ctx, wire.ToPortForward(m.GetPort()))
	return &stellarv1.PortsPreviewResponse{View: wire.FromPublicView(view)}, err
}
