package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// PublicPorts lists the forwarded and published ports of all nodes that the internet can reach.
func (c *Client) PublicPorts(ctx context.Context) (api.PublicView, error) {
	m, err := c.ports.Public(ctx, &stellarv1.PortsPublicRequest{})
	return wire.ToPublicView(m.GetView()), err
}

// PreviewPortForward describes what a forwarded port would make public. f is the result of AddPortForward's dry run.
func (c *Client) PreviewPortForward(ctx context.Context, f api.PortForward) (api.PublicView, error) {
	m, err := c.ports.Preview(ctx, &stellarv1.PortsPreviewRequest{Port: wire.FromPortForward(f)})
	return wire.ToPublicView(m.GetView()), err
}
