package dockernet

import (
	"maps"
	"slices"
)

// The cluster keeps a list of each node's connected and managed Docker networks. A machine that takes a node's place, by
// `stellar cluster restore` or `stellar cluster join --replace`, restores each of them as a connection. So a network that
// a plain `docker compose up` creates there is in the cluster, and uses its exit, from its first container on.

// Listed is an entry of that list.
type Listed struct {
	Name    string // the name of the Docker network
	Managed bool
}

// ListedIn maps each Stellar network of the given cluster to its connected or managed Docker network. A suspended
// connection counts too. ListedIn never blocks.
func (k *Keeper) ListedIn(clusterID string) map[string]Listed {
	list := map[string]Listed{}
	saved := k.store.records()
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		if r := saved[name]; r.Obstacle == "" {
			list[r.Network] = Listed{Name: name, Managed: true}
		}
	}
	for name, c := range k.connections.all() {
		if c.Cluster == clusterID {
			list[c.Network] = Listed{Name: name, Managed: c.WasManaged}
		}
	}
	return list
}

// RestoreConnections adds the connections that this machine lacks. list is an earlier result of ListedIn, possibly of
// another machine. The call is idempotent, and needs no dockerd.
//
// This machine's own state takes precedence: RestoreConnections skips a network that the user has disconnected or
// reverted here, or has put into the cluster in another way.
//
// A Docker network need not exist yet. Its settings are compared with the Stellar network before any container is attached.
func (k *Keeper) RestoreConnections(clusterID string, list map[string]Listed) error {
	var restored []string
	err := k.connections.update(func(all connections) {
		for _, network := range slices.Sorted(maps.Keys(list)) {
			name := list[network].Name
			c := connection{Network: network, Cluster: clusterID, Restored: true, WasManaged: list[network].Managed}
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
	isNoLongerManaged := hasRecord && c.WasManaged
	return !isManaged && !isNoLongerManaged && !k.Manages(c.Network)
}

// hideReplaceable removes from cluster.Connected the connections that stand in for a managed network, and whose Docker
// network does not exist. So a command can create the managed network again.
func (all connections) hideReplaceable(cluster Cluster, h host) {
	maps.DeleteFunc(cluster.Connected, func(name, _ string) bool { return all[name].WasManaged && !h.networks[name].exists() })
}

// dropReplaced deletes each connection that stands in for a managed network, if one of the decisions manages that network.
func (k *Keeper) dropReplaced(decisions []decision) error {
	for _, d := range decisions {
		name := d.record.Name
		if d.record.Obstacle != "" || !k.connections.all()[name].WasManaged {
			continue
		}
		if err := k.changeConnections(func(all connections) { delete(all, name) }); err != nil {
			return err
		}
	}
	return nil
}
