package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// AddPortForward forwards a port of one node to a container on any node.
func (c *Client) AddPortForward(ctx context.Context, s api.PortForwardSpec) (api.PortForward, error) {
	m, err := c.ports.Add(ctx, wire.FromPortForwardSpec(s))
	return wire.ToPortForward(m.GetPort()), err
}

// PortForwards lists the forwarded ports of all nodes.
func (c *Client) PortForwards(ctx context.Context, q api.PortForwardQuery) ([]api.PortForward, error) {
	m, err := c.ports.List(ctx, wire.FromPortForwardQuery(q))
	return wire.Each(m.GetPorts(), wire.ToPortForward), err
}

// RemovePortForward closes a forwarded port. node and port have the same syntax as in api.PortForwardSpec. A port without
// a protocol also closes the UDP port of that number to the same target, and the result's Warning then says so. The
// result's Problem is set if the node has not confirmed the removal.
func (c *Client) RemovePortForward(ctx context.Context, node, port string) (api.PortForward, error) {
	m, err := c.ports.Remove(ctx, &stellarv1.PortsRemoveRequest{Node: node, Port: port})
	return wire.ToPortForward(m.GetPort()), err
}
