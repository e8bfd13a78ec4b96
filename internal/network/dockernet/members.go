package dockernet

import (
	"context"
	"fmt"
)

// Members maps the names of the connected and managed Docker networks to their Stellar networks in the given cluster.
// It includes suspended connections, and networks that Docker does not have at present. It never blocks, and works
// before the node has started.
func (k *Keeper) Members(cluster string) map[string]string {
	members := map[string]string{}
	for name, r := range k.store.records() {
		if r.Obstacle == "" {
			members[name] = r.Network
		}
	}
	for name, c := range k.connections.all() {
		if c.Cluster == cluster {
			members[name] = c.Network
		}
	}
	return members
}

// Bridges maps the name of each of Docker's bridges to the name of its Docker network. It does not start a
// socket-activated dockerd, and never waits for the goroutine of Run.
func (k *Keeper) Bridges(ctx context.Context) (map[string]string, error) {
	all, err := k.daemon.listNetworks(ctx)
	if err != nil {
		return nil, fmt.Errorf("list Docker's networks: %w", err)
	}
	bridges := map[string]string{}
	for _, n := range all {
		if n.Driver == "bridge" {
			bridges[n.bridgeName()] = n.Name
		}
	}
	return bridges, nil
}
