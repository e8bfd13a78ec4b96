package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Settings are choices that hold for the whole cluster.
type Settings interface {
	Settings(ctx context.Context) ([]api.Setting, error)
	// ChangeSetting is idempotent; api.CodeInvalid for what cannot be set.
	ChangeSetting(ctx context.Context, s api.Setting) error
}

func (h clusterHandler) Settings(ctx context.Context, m *stellarv1.ClusterSettingsRequest) (*stellarv1.ClusterSettingsResponse, error) {
	if m.GetChange() != nil {
		s := wire.ToSetting(m.GetChange())
		if err := h.backend.ChangeSetting(ctx, s); err != nil {
			return nil, err
		}
		h.audit(ctx, "setting of the cluster changed on request", "key", s.Key, "value", s.Value)
	}
	list, err := h.backend.Settings(ctx)
	return &stellarv1.ClusterSettingsResponse{Settings: wire.Each(list, wire.FromSetting)}, err
}
