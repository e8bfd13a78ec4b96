package networks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
)

var _ server.DockerNetworks = (*Backend)(nil)

// dockerName is what Docker takes as the name of a network.
var dockerName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$`)

// SetDockerNetwork implements server.DockerNetworks.
func (b *Backend) SetDockerNetwork(ctx context.Context, s api.DockerNetworkSpec) (api.DockerNetworkStatus, error) {
	p, err := b.Parts()
	if err != nil {
		return api.DockerNetworkStatus{}, err
	}
	k, n := p.Manager.docker, p.Manager.plan.Load().network(s.Network)
	switch {
	case n.Name == "":
		return api.DockerNetworkStatus{}, explain(fmt.Errorf("%s: %w", s.Network, ipam.ErrNetworkNotFound), s.Network)
	case k.daemon.API == nil || !dockerName.MatchString(s.Name):
		return api.DockerNetworkStatus{Obstacle: "the agent cannot create a network of Docker with this name"}, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	defer p.Manager.DockerChanged() // the problems of the last round may be over
	before := (*k.asked.Load())[s.Name]
	r := k.merge(s, before, n)
	status, err := k.apply(ctx, &r, n)
	if err != nil {
		return api.DockerNetworkStatus{}, err
	}
	status.Obstacle, status.Changed = r.Obstacle, status.Changed || r.Obstacle != "" && r.Obstacle != before.Obstacle
	return status, k.store(func(asked map[string]dockerRequest) { asked[s.Name] = r })
}

// merge returns the request that counts after s, with the obstacles that the plan and the other requests show.
func (k *dockerKeeper) merge(s api.DockerNetworkSpec, before dockerRequest, n Network) dockerRequest {
	r := dockerRequest{DockerNetworkSpec: s}
	for name, other := range k.wanted(k.m.plan.Load()) {
		switch {
		case other.Network != s.Network:
		case name != s.Name:
			r.Obstacle = "Docker's network " + name + " is this machine's part of it"
		case s.External || n.Docker:
			r.DockerNetworkSpec = other
			r.Labels = map[string]string{}
			maps.Copy(r.Labels, other.Labels)
			maps.Copy(r.Labels, s.Labels)
		}
	}
	if before.Refused && before.Network == s.Network && r.Obstacle == "" {
		return before
	}
	r.Obstacle = cmp.Or(r.Obstacle, n.dockerObstacle())
	return r
}

// apply creates Docker's network for a request, unless it finds an obstacle or another network of that name.
func (k *dockerKeeper) apply(ctx context.Context, r *dockerRequest, n Network) (status api.DockerNetworkStatus, err error) {
	have, err := k.daemon.networks(ctx)
	if err != nil {
		r.Obstacle = cmp.Or(r.Obstacle, "the agent cannot ask Docker: "+err.Error())
		return status, ctx.Err()
	}
	d, exists := have[r.Name]
	if r.Obstacle != "" {
		return api.DockerNetworkStatus{Outdated: d.isOurs()}, nil
	}
	want := dockerNetworkFor(r.DockerNetworkSpec, n)
	if status.Subnet = n.ownPrefix(); exists && d.satisfies(want) {
		return status, nil
	}
	var moving []string
	if exists {
		if moving, err = k.daemon.containers(ctx, r.Name); err != nil {
			return status, err
		}
	}
	if r.Obstacle, err = k.obstacle(ctx, n, moving); r.Obstacle != "" || err != nil {
		return api.DockerNetworkStatus{Outdated: d.isOurs()}, err
	}
	if status.Outdated = exists; exists {
		return status, nil
	}
	if err := k.daemon.create(ctx, want); err != nil {
		r.Obstacle, r.Refused = "Docker refuses it: "+err.Error(), true
		return api.DockerNetworkStatus{}, ctx.Err()
	}
	status.Changed = true
	return status, nil
}
