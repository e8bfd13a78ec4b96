package client

import (
	"cmp"
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// requireAllowFrom returns an error if a is set and the agent is too old to support --allow-from. An old agent would
// ignore the setting and leave the network open.
func (c *Client) requireAllowFrom(ctx context.Context, a ipam.AllowFrom) error {
	if a == "" {
		return nil
	}
	return c.requireLevel(ctx, ipam.AllowFromLevel, "--allow-from")
}

// requireIPv6 refuses a request for IPv6 if the agent is too old, and would ignore the field.
func (c *Client) requireIPv6(ctx context.Context, requested bool) error {
	if !requested {
		return nil
	}
	return c.requireLevel(ctx, ipam.IPv6Level, "IPv6")
}

// requireDiscovery refuses a request for discovery if the agent is too old, and would ignore the field.
func (c *Client) requireDiscovery(ctx context.Context, requested bool) error {
	if !requested {
		return nil
	}
	return c.requireLevel(ctx, ipam.DiscoveryLevel, "--discovery")
}

// requireExit refuses a request for an exit if the agent is too old, and would ignore the field.
func (c *Client) requireExit(ctx context.Context, requested bool) error {
	if !requested {
		return nil
	}
	return c.requireLevel(ctx, ipam.ExitLevel, "--exit")
}

func (c *Client) requireLevel(ctx context.Context, level int32, feature string) error {
	m, err := c.agent.Version(ctx, &stellarv1.VersionRequest{})
	if err != nil {
		return c.fail(ctx, err)
	}
	if m.GetLevel() < level {
		return api.Errorf(api.CodeConflict, "the agent (version %s) is too old for %s", m.GetVersion(), feature).
			WithHint(hintOldAgent())
	}
	return nil
}

// reportedAllowFrom returns a, or AllowAny if a is empty. Older agents omit the field and allow any source.
func reportedAllowFrom(a ipam.AllowFrom) ipam.AllowFrom { return cmp.Or(a, ipam.AllowAny) }

func toNetwork(m *stellarv1.Network) api.Network {
	n := wire.ToNetwork(m)
	if m != nil {
		n.AllowFrom = reportedAllowFrom(n.AllowFrom)
		if len(n.Subnets) == 0 { // Older agents report only Subnet.
			n.Subnets = append(n.Subnets, n.Subnet)
		}
	}
	return n
}

func toNetworkDetail(m *stellarv1.NetworksInspectResponse) api.NetworkDetail {
	d := wire.ToNetworkDetail(m)
	d.Network = toNetwork(m.GetNetwork())
	return d
}
