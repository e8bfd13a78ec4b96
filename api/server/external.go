package server

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// ExternalServices is an optional interface that a Backend implements to add and remove its node's external services.
// Services lists them.
type ExternalServices interface {
	// AddExternalService adds a service, or replaces the settings of this node's service with that name. It returns when
	// the service has its endpoint. After an error, the former settings are in force.
	AddExternalService(ctx context.Context, s api.ExternalServiceSpec) (api.ExternalServiceChange, error)
	// RemoveExternalService removes a service of this node and returns it. With dryRun, it only returns the service. It
	// fails with api.CodeNotFound if the node has no such service.
	RemoveExternalService(ctx context.Context, name string, dryRun bool) (api.ExternalService, error)
}

func (h servicesHandler) externalServices() (ExternalServices, error) {
	if s, ok := h.backend.(ExternalServices); ok {
		return s, nil
	}
	return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this agent has no external services"))
}

func (h servicesHandler) AddExternal(ctx context.Context, m *stellarv1.ServicesAddExternalRequest) (*stellarv1.ServicesAddExternalResponse, error) {
	services, err := h.externalServices()
	if err != nil {
		return nil, err
	}
	change, err := services.AddExternalService(ctx, wire.ToExternalServiceSpec(m))
	if err != nil {
		return nil, rpc.Error(err)
	}
	if !m.GetDryRun() {
		h.audit(ctx, "external service added on request", "name", change.Name, "network", change.Network, "target", change.Target, "ports", change.Ports)
	}
	return wire.FromExternalServiceChange(change), nil
}

func (h servicesHandler) RemoveExternal(ctx context.Context, m *stellarv1.ServicesRemoveExternalRequest) (*stellarv1.ServicesRemoveExternalResponse, error) {
	services, err := h.externalServices()
	if err != nil {
		return nil, err
	}
	removed, err := services.RemoveExternalService(ctx, m.GetName(), m.GetDryRun())
	if err != nil {
		return nil, rpc.Error(err)
	}
	if !m.GetDryRun() {
		h.audit(ctx, "external service removed on request", "name", removed.Name)
	}
	return &stellarv1.ServicesRemoveExternalResponse{Service: wire.FromExternalService(removed)}, nil
}
