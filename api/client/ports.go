package client

import (
	"context"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// AddPortForward forwards a port of one node to a container on any node. If s has an allow-list or a pin that the agent
// does not support, it changes nothing and fails with api.CodeConflict.
func (c *Client) AddPortForward(ctx context.Context, s api.PortForwardSpec) (api.PortForward, error) {
	if err := c.checkAllowList(ctx, s); err != nil {
		return api.PortForward{}, err
	}
	if err := c.checkPin(ctx, s); err != nil {
		return api.PortForward{}, err
	}
	m, err := c.ports.Add(ctx, wire.FromPortForwardSpec(s))
	return wire.ToPortForward(m.GetPort()), c.fail(ctx, err)
}

// checkPin verifies with a dry run that the agent applies the pin of s. An older agent ignores the field, and might
// forward the port to a namesake.
func (c *Client) checkPin(ctx context.Context, s api.PortForwardSpec) error {
	if s.Pin == "" {
		return nil
	}
	s.DryRun = true
	m, err := c.ports.Add(ctx, wire.FromPortForwardSpec(s))
	if err != nil {
		return c.fail(ctx, err)
	}
	if m.GetPort().GetPin() == nil {
		return api.Errorf(api.CodeConflict, "the running agent is too old for --pin, so nothing was changed").WithHint(hintOldAgent())
	}
	return nil
}

// checkAllowList verifies with a dry run that the agent applies the allow-list of s. An older agent ignores the field,
// and would open the port to every client.
func (c *Client) checkAllowList(ctx context.Context, s api.PortForwardSpec) error {
	if s.AllowFrom == "" {
		return nil
	}
	list, err := ipam.ParseAllowFrom(string(s.AllowFrom))
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%v", err)
	}
	if list == ipam.AllowAny {
		return nil
	}
	s.DryRun = true
	m, err := c.ports.Add(ctx, wire.FromPortForwardSpec(s))
	if err != nil {
		return c.fail(ctx, err)
	}
	if m.GetPort().GetAllowFrom() == "" {
		return api.Errorf(api.CodeConflict, "the running agent is too old for --allow-from of a port, so nothing was changed").
			WithHint(hintOldAgent())
	}
	return nil
}

// PortForwards lists the forwarded ports of all nodes.
func (c *Client) PortForwards(ctx context.Context, q api.PortForwardQuery) ([]api.PortForward, error) {
	m, err := c.ports.List(ctx, wire.FromPortForwardQuery(q))
	return wire.Each(m.GetPorts(), wire.ToPortForward), c.fail(ctx, err)
}

// RemovePortForward closes a forwarded port. node and port have the same syntax as in api.PortForwardSpec. The result's
// Problem is set if the node has not confirmed the removal.
func (c *Client) RemovePortForward(ctx context.Context, node, port string) (api.PortForward, error) {
	m, err := c.ports.Remove(ctx, &stellarv1.PortsRemoveRequest{Node: strings.ToValidUTF8(node, "?"), Port: strings.ToValidUTF8(port, "?")})
	return wire.ToPortForward(m.GetPort()), c.fail(ctx, err)
}
