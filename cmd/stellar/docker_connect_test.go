package main

import (
	"context"

	"stellar.io/stellar/api"
)

// dockerFake adds fixed Docker networks to the fake agent. It adds a notice to each real run, so that a script
// can tell a real run from a dry run.
type dockerFake struct{ restoring }

func (dockerFake) ListDocker(context.Context, string) ([]api.DockerNetwork, error) {
	return []api.DockerNetwork{
		{Name: "blog_default", State: api.DockerManaged, Network: "blog-default", Containers: []string{"blog-app-1"}},
		{Name: "bridge", State: api.DockerPlain},
		{Name: "old", State: api.DockerConnected, Network: "old", Missing: true},
		{Name: "proxy", State: api.DockerConnected, Network: "proxy", Containers: []string{"traefik", "web"}, Stopped: []string{"job"}},
		{Name: "vault", State: api.DockerConnected, Network: "vault", Problem: "vault is internal"},
	}, nil
}

func (dockerFake) ConnectDocker(_ context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	result := fakeConnectionResult(call.Networks, api.DockerConnected, call.DryRun)
	result.Networks[0].Created = call.Networks[0].Name == "edge"
	if call.Join {
		result.Networks[0].OtherNodes, result.Networks[0].Discovery = []string{"server"}, true
	}
	return result, nil
}

func (dockerFake) DisconnectDocker(_ context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error) {
	return fakeConnectionResult(call.Networks, api.DockerPlain, call.DryRun), nil
}

func fakeConnectionResult(specs []api.DockerNetworkSpec, state api.DockerNetworkState, dryRun bool) (result api.DockerConnectionResult) {
	for _, s := range specs {
		n := api.DockerNetwork{Name: s.Name, State: state, Network: s.Network, Containers: []string{"web"}, Stopped: []string{"job"}}
		result.Networks = append(result.Networks, api.DockerConnectionOutcome{DockerNetwork: n, Changed: true})
	}
	if !dryRun {
		result.Notices = []string{"real run"}
	}
	return result
}
