package docker

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
)

// warnOfLostExits warns of each managed network that stops using an exit when it is reverted. The agent itself warns of
// the connected networks.
func warnOfLostExits(ctx context.Context, env *engine.Env, cl *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	networks, _, err := cl.Networks(ctx)
	if code := api.CodeOf(err); code == api.CodeNotInitialized || code == api.CodeNoLeader { // The node has no cluster, or is starting.
		return nil
	}
	if !slices.ContainsFunc(networks, func(n api.Network) bool { return n.Exit != "" }) {
		return err
	}
	inDocker, err := cl.ListDocker(ctx, "")
	if err != nil {
		return err
	}
	nodes, err := cl.Nodes(ctx)
	if err != nil {
		return err
	}
	for _, warning := range lostExits(inDocker, networks, nodes) {
		env.Warn("%s", warning)
	}
	return nil
}

func lostExits(inDocker []api.DockerNetwork, networks []api.Network, nodes []api.Node) (warnings []string) {
	exits := map[string]string{}
	for _, n := range networks {
		if !slices.ContainsFunc(nodes, func(node api.Node) bool { return node.Self && node.Name == n.Exit }) {
			exits[n.Name] = n.Exit
		}
	}
	for _, n := range inDocker {
		if exit := exits[n.Network]; exit != "" && n.State == api.DockerManaged {
			warnings = append(warnings, fmt.Sprintf("once reverted, the containers of %s reach the internet from this machine's address, and no longer through node %s", n.Name, exit))
		}
	}
	return warnings
}
