package engine

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// Exposure lists the containers that a command adds to networks that have discovery enabled. It maps each Stellar
// network's name to container names.
//
// A reverse proxy may publish these containers, so the command must tell the user about them before it changes
// anything.
type Exposure map[string][]string

// AddDocker adds all containers of a Docker network.
func (x Exposure) AddDocker(network string, n api.DockerNetwork) {
	x[network] = slices.Concat(x[network], n.Containers, n.Stopped, n.Sidecars)
}

// DropListed avoids warnings about containers that are already exposed. It deletes from x each local container that the
// network's discovery socket already lists, so that Announce does not mention it.
//
// If the agent does not answer, the containers stay in x, because an unneeded warning is safer than a missing one.
func (x Exposure) DropListed(ctx context.Context, cl *client.Client) {
	for network := range x {
		listed := ListedContainers(ctx, cl, network)
		x[network] = slices.DeleteFunc(x[network], func(name string) bool { return slices.Contains(listed, name) })
	}
}

// ListedContainers returns the names of this node's containers that a network's discovery socket lists. It returns none if
// the agent does not answer.
func ListedContainers(ctx context.Context, cl *client.Client, network string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	status, err := cl.Status(ctx)
	if err != nil {
		return nil
	}
	detail, err := cl.Network(ctx, network)
	if err != nil || detail.DiscoverySocket == nil {
		return nil
	}
	for _, c := range detail.DiscoverySocket.Containers {
		if c.Node == status.Node {
			names = append(names, c.Name)
		}
	}
	return names
}

// Announce warns the user that a reverse proxy could make the containers in x public. It prints one message per
// network. It returns the actions that need the user's consent, which the caller passes to Env.ConfirmAll.
func (x Exposure) Announce(env *Env) (actions []string) {
	for _, network := range slices.Sorted(maps.Keys(x)) {
		names := slices.Compact(slices.Sorted(slices.Values(x[network])))
		if len(names) == 0 {
			continue
		}
		env.Say("Network %s has discovery, so a proxy on any machine can read the labels of these containers and make them public: %s.",
			network, strings.Join(names, ", "))
		actions = append(actions, "show these containers to the proxies of "+network)
	}
	return actions
}
