package apitest

import (
	"context"
	"slices"

	"stellar.io/stellar/api"
)

// SetServices sets the services that this fake backend reports. Their order is preserved.
func (b *Backend) SetServices(list api.ServiceList) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.services = list
}

// Services implements server.Services.
func (b *Backend) Services(_ context.Context, project string) (api.ServiceList, error) {
	unlock, err := b.begin("Services")
	defer unlock()
	if err != nil {
		return api.ServiceList{}, err
	}
	list := api.ServiceList{Silent: b.services.Silent}
	if project == "" {
		list.External = slices.Clone(b.services.External)
	}
	for _, s := range b.services.Items {
		if project == "" || s.Project == project {
			list.Items = append(list.Items, s)
		}
	}
	return list, nil
}
