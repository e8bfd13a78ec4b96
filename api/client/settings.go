package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Settings returns the choices that hold for the whole cluster.
func (c *Client) Settings(ctx context.Context) ([]api.Setting, error) {
	return c.settings(ctx, &stellarv1.ClusterSettingsRequest{})
}

// ChangeSetting changes one of them and returns all.
func (c *Client) ChangeSetting(ctx context.Context, s api.Setting) ([]api.Setting, error) {
	return c.settings(ctx, &stellarv1.ClusterSettingsRequest{Change: wire.FromSetting(s)})
}

func (c *Client) settings(ctx context.Context, m *stellarv1.ClusterSettingsRequest) ([]api.Setting, error) {
	answer, err := c.cluster.Settings(ctx, m)
	return wire.Each(answer.GetSettings(), wire.ToSetting), err
}
