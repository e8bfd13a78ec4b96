package apitest

import (
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
)

// AddExternalService implements server.ExternalServices. It accepts any settings in an existing network. A new service
// answers, and a replaced one keeps the state that SetServices gave it.
func (b *Backend) AddExternalService(_ context.Context, spec api.ExternalServiceSpec) (change api.ExternalServiceChange, err error) {
	unlock, err := b.begin("AddExternalService")
	defer unlock()
	if err != nil {
		return change, err
	}
	if _, exists := b.state.Network(spec.Network); !exists {
		return change, api.Errorf(api.CodeNotFound, "network %q does not exist", spec.Network)
	}
	s := api.ExternalService{Name: spec.Name, Node: NodeName, Local: true, Address: netip.MustParseAddr("172.16.0.9"), State: api.ExternalAnswering}
	others := slices.Clone(b.services.External)
	if i := b.localExternalService(spec.Name); i >= 0 {
		s, change.Replaced = others[i], new(others[i])
		others = slices.Delete(others, i, i+1)
	}
	s.Network, s.Target, s.Ports = spec.Network, spec.Target, spec.Ports
	if !spec.DryRun {
		b.services.External = append(others, s)
	}
	change.ExternalService = s
	return change, nil
}

// RemoveExternalService implements server.ExternalServices.
func (b *Backend) RemoveExternalService(_ context.Context, name string, dryRun bool) (api.ExternalService, error) {
	unlock, err := b.begin("RemoveExternalService")
	defer unlock()
	if err != nil {
		return api.ExternalService{}, err
	}
	i := b.localExternalService(name)
	if i < 0 {
		return api.ExternalService{}, api.Errorf(api.CodeNotFound, "this node has no external service %q", name)
	}
	s := b.services.External[i]
	if !dryRun {
		b.services.External = slices.Delete(slices.Clone(b.services.External), i, i+1)
	}
	return s, nil
}

// localExternalService returns the index of this node's service with a name, or -1.
func (b *Backend) localExternalService(name string) int {
	return slices.IndexFunc(b.services.External, func(s api.ExternalService) bool { return s.Local && s.Name == name })
}
