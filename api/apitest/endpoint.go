package apitest

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// Endpoints implements server.Endpoints.
func (b *Backend) Endpoints(context.Context) ([]api.Endpoint, error) {
	unlock, err := b.begin("Endpoints")
	defer unlock()
	var out []api.Endpoint
	for _, d := range b.endpoints {
		out = append(out, d.Endpoint)
	}
	return out, err
}

// PutElsewhere adds an endpoint of another node.
func (b *Backend) PutElsewhere(e api.Endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.elsewhere = append(b.elsewhere, e)
}

// EndpointsElsewhere implements server.Endpoints.
func (b *Backend) EndpointsElsewhere(context.Context) ([]api.Endpoint, []api.SilentNode, error) {
	unlock, err := b.begin("EndpointsElsewhere")
	defer unlock()
	return slices.Clone(b.elsewhere), nil, err
}

// named returns a condition that holds for the endpoints that a resolved ref names.
func named(ref api.EndpointRef) func(api.EndpointDetail) bool {
	return func(d api.EndpointDetail) bool {
		return d.Namespace == ref.Namespace && d.Container == ref.Container &&
			(ref.Ifname == "" || d.Ifname == ref.Ifname) && (ref.Network == "" || d.Network == ref.Network)
	}
}

func (b *Backend) find(ref api.EndpointRef) (api.EndpointDetail, error) {
	for _, d := range b.endpoints {
		if named(ref)(d) {
			return d, nil
		}
	}
	return api.EndpointDetail{}, api.Errorf(api.CodeNotFound, "endpoint %s has gone", ref)
}

// Endpoint implements server.Endpoints.
func (b *Backend) Endpoint(_ context.Context, ref api.EndpointRef) (api.EndpointDetail, error) {
	unlock, err := b.begin("Endpoint")
	defer unlock()
	if err != nil {
		return api.EndpointDetail{}, err
	}
	return b.find(ref)
}

// RepairEndpoint implements server.Endpoints.
func (b *Backend) RepairEndpoint(_ context.Context, ref api.EndpointRef) (api.Repair, error) {
	unlock, err := b.begin("RepairEndpoint")
	defer unlock()
	if err != nil {
		return api.Repair{}, err
	}
	d, err := b.find(ref)
	if err != nil {
		return api.Repair{}, err
	}
	did := b.broken[ref.Container]
	delete(b.broken, ref.Container)
	if len(did) > 0 {
		b.addEvent("repair", ref.String(), strings.Join(did, ", "))
	}
	return api.Repair{Endpoint: d.Endpoint, Repaired: did}, nil
}
