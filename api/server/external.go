package server

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ExternalServices adds and removes this node's external services. Services lists them.
type ExternalServices interface {
	// AddExternalService adds a service, or replaces the settings of this node's service with that name. It returns when
	// the service has its endpoint. After an error, the former settings are in force.
	AddExternalService(ctx context.Context, s api.ExternalServiceSpec) (api.ExternalServiceChange, error)
	// RemoveExternalService removes a service of this node and returns it. With dryRun, it only returns the service. It
	// fails with api.CodeNotFound if the node has no such service.
	RemoveExternalService(ctx context.Context, name string, dryRun bool) (api.ExternalService, error)
}

func (h servicesHandler) AddExternal(ctx context.Context, m *stellarv1.ServicesAddExternalRequest) (*stellarv1.ServicesAddExternalResponse, error) {
	change, err := h.backend.AddExternalService(ctx, wire.ToExternalServiceSpec(m))
	if err != nil {
		return nil, err
	}
	if !m.GetDryRun() {
		h.audit(ctx, "external service added on request", "name", change.Name, "network", change.Network, "target", change.Target, "ports", change.Ports)
	}
	return wire.FromExternalServiceChange(change), nil
}

func (h servicesHandler) RemoveExternal(ctx context.Context, m *stellarv1.ServicesRemoveExternalRequest) (*stellarv1.ServicesRemoveExternalResponse, error) {
	removed, err := h.backend.RemoveExternalService(ctx, m.GetName(), m.GetDryRun())
	if err != nil {
		return nil, err
	}
	if !m.GetDryRun() {
		h.audit(ctx, "external service removed on request", "name", removed.Name)
	}
	return &stellarv1.ServicesRemoveExternalResponse{Service: wire.FromExternalService(removed)}, nil
}
