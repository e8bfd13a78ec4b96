package dockernet

import (
	"maps"
	"slices"
)

// The cluster keeps a copy of each node's connections. A machine that takes a node's place, by `stellar cluster restore`
// or `stellar cluster join --replace`, restores its connections from that copy.

// ConnectionsIn maps each Stellar network to the Docker network that the user has connected to it in the given cluster.
// A suspended connection counts too. ConnectionsIn never blocks.
func (k *Keeper) ConnectionsIn(clusterID string) map[string]string {
	dockerNames := map[string]string{}
	for name, c := range k.connections.all() {
		if c.Cluster == clusterID {
			dockerNames[c.Network] = name
		}
	}
	return dockerNames
}

// RestoreConnections adds the connections that this machine lacks. dockerNames is an earlier result of ConnectionsIn,
// possibly of another machine. The call is idempotent, and needs no dockerd.
//
// This machine's own state takes precedence: RestoreConnections skips a network that the user has disconnected here, or
// has put into the cluster in another way.
//
// A Docker network need not exist yet. Its settings are compared with the Stellar network before any container is attached.
func (k *Keeper) RestoreConnections(clusterID string, dockerNames map[string]string) error {
	var restored []string
	err := k.connections.update(func(all connections) {
		for _, network := range slices.Sorted(maps.Keys(dockerNames)) {
			name := dockerNames[network]
			c := connection{Network: network, Cluster: clusterID, Restored: true}
			if k.mayRestore(all, name, c) {
				all[name], restored = c, append(restored, name)
			}
		}
	})
	if err != nil || len(restored) == 0 {
		return err
	}
	k.cfg.Logger.Info("connections of Docker networks restored", "networks", restored)
	k.notifyConnections()
	k.Changed()
	return nil
}

// mayRestore reports whether c may become the connection of the named Docker network.
func (k *Keeper) mayRestore(all connections, name string, c connection) bool {
	if isBuiltIn(name) || all[name].Cluster == c.Cluster || k.connections.mayBeDisconnected(name) {
		return false
	}
	for otherName, other := range all {
		if otherName != name && other.Network == c.Network {
			return false
		}
	}
	r, hasRecord := k.store.records()[name]
	isManaged := hasRecord && r.Obstacle == ""
	return !isManaged && !k.Manages(c.Network)
}
