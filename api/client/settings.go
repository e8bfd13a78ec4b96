package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
	"stellar.io/stellar/ipam"
)

// Settings returns the choices that hold for the whole cluster.
func (c *Client) Settings(ctx context.Context) ([]api.Setting, error) {
	return c.settings(ctx, &stellarv1.ClusterSettingsRequest{})
}

// ChangeSetting changes one of them and returns all. It changes nothing if the agent would ignore s.Pin.
func (c *Client) ChangeSetting(ctx context.Context, s api.Setting) ([]api.Setting, error) {
	if s.Pin != "" {
		agent, err := c.agent.Version(ctx, &stellarv1.VersionRequest{})
		if err != nil {
			return nil, err
		}
		if agent.GetLevel() < ipam.RecordPinLevel {
			return nil, api.Errorf(api.CodeConflict, "the running agent (version %s) cannot pin a record", agent.GetVersion()).
				WithHint("upgrade Stellar on all nodes; `stellar node ls` shows their versions")
		}
	}
	return c.settings(ctx, &stellarv1.ClusterSettingsRequest{Change: wire.FromSetting(s)})
}

func (c *Client) settings(ctx context.Context, m *stellarv1.ClusterSettingsRequest) ([]api.Setting, error) {
	answer, err := c.cluster.Settings(ctx, m)
	return wire.Each(answer.GetSettings(), wire.ToSetting), err
}
