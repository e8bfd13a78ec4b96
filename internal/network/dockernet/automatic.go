package dockernet

import (
	"context"

	"stellar.io/stellar/api"
)

// Docker's nftables backend rules out managed networks. Where `stellar network create --docker` asks for one, the agent
// creates an ordinary Docker network instead, and connects it. The agent maintains the network of such an automatic
// connection like a managed network: it creates the network again after a prune, and removes it with its Stellar network.

// automaticLabel marks a Docker network that the agent has created for an automatic connection. The label's value is the
// name of the Stellar network.
const automaticLabel = "stellar.io/created-for"

// ConnectIfUnmanageable makes an automatic connection if Docker lacks the named network and cannot have managed networks.
// Otherwise it does nothing. This node must have a subnet in the Stellar network of the same name.
func (k *Keeper) ConnectIfUnmanageable(ctx context.Context, name string) error {
	return k.runJob(ctx, func() error {
		cluster, err := k.cluster()
		if err != nil {
			return err
		}
		h, err := k.daemon.observe(ctx)
		if err == nil {
			err = k.daemon.readInfo(ctx, &h)
		}
		if err != nil {
			return k.errDaemon(err)
		}
		if daemonObstacle(h) == "" || h.networks[name].exists() || k.Connects(name) {
			return nil
		}
		return k.connectAutomatically(ctx, api.DockerNetworkSpec{Name: name, Network: name}, cluster, h)
	})
}

// connectAutomatically makes an automatic connection. If an unused managed network has the name, it is removed first.
func (k *Keeper) connectAutomatically(ctx context.Context, spec api.DockerNetworkSpec, cluster Cluster, h host) error {
	if err := refuseRival(api.DockerConnection{}, spec, k.connections.all(), h); err != nil {
		return err
	}
	if current := h.networks[spec.Name]; current.exists() {
		if err := k.removeNetworks(ctx, []network{current}); err != nil {
			return err
		}
	}
	// Save the connection first, so that the network's first container starts with its interface. If the agent dies now,
	// its next maintenance round creates the network.
	err := k.changeConnections(func(all connections) {
		all[spec.Name] = connection{Network: spec.Network, Cluster: cluster.ID, Automatic: true}
	})
	if err != nil {
		return err
	}
	k.cfg.Logger.Info("Docker network is connected instead of managed", "network", spec.Name, "cause", daemonObstacle(h))
	return k.createAutomatic(ctx, spec.Name, cluster.Networks[spec.Network])
}

// createAutomatic creates the Docker network of an automatic connection.
func (k *Keeper) createAutomatic(ctx context.Context, name string, s StellarNetwork) error {
	definition := plainFor(name, s)
	definition.Labels = merged(definition.Labels, map[string]string{automaticLabel: s.Name})
	created, err := k.createNetworks(ctx, []network{definition})
	if err != nil {
		return err
	}
	return k.changeConnections(func(all connections) {
		if c, connected := all[name]; connected { // The user may have disconnected the network meanwhile.
			c.Seen = created[0].isolation()
			all[name] = c
		}
	})
}

// markRestoredAsAutomatic decides which restored connections are automatic, because the cluster's copy does not say so.
func (all connections) markRestoredAsAutomatic(cluster Cluster, h host) {
	for name, c := range all {
		current := h.networks[name]
		mustBeCreated := !current.exists() && name == c.Network && cluster.Networks[name].Everywhere
		wasCreatedByAgent := current.Labels[automaticLabel] == c.Network
		if c.Restored && (mustBeCreated || wasCreatedByAgent) {
			c.Automatic = true
			all[name] = c
		}
	}
}

// maintainAutomatic updates the Docker networks of all automatic connections, and returns the problems by network name.
func (k *Keeper) maintainAutomatic(ctx context.Context, cluster Cluster, h host) problems {
	found := problems{}
	for name, c := range k.connections.all() {
		if !c.Automatic {
			continue
		}
		if err := k.updateAutomatic(ctx, name, c, cluster, h); err != nil {
			found[name] = problemf("the agent cannot update Docker's network %s: %v", name, err)
		}
	}
	return found
}

// updateAutomatic creates, replaces or removes the Docker network of an automatic connection. It leaves a network alone
// if it has containers, even stopped ones, or if somebody else has created it.
func (k *Keeper) updateAutomatic(ctx context.Context, name string, c connection, cluster Cluster, h host) error {
	s, exists := cluster.Networks[c.Network]
	isObsolete := !exists || c.Cluster != cluster.ID
	if current := h.networks[name]; current.exists() {
		isOutdated := isObsolete || current.Internal != s.Internal
		isRemovable := current.Labels[automaticLabel] == c.Network && len(h.members(current)) == 0
		if !isOutdated || !isRemovable {
			return nil
		}
		if err := k.removeNetworks(ctx, []network{current}); err != nil {
			return err
		}
	}
	if isObsolete {
		return k.changeConnections(func(all connections) { delete(all, name) })
	}
	return k.createAutomatic(ctx, name, s)
}

// staysAutomatic reports whether connecting a Docker network by command yields an automatic connection. That holds for a
// network that the agent has created for one, so a repeated command or a disconnection changes nothing for good.
func (all connections) staysAutomatic(spec api.DockerNetworkSpec, current network) bool {
	before := all[spec.Name]
	wasAutomatic := before.Automatic && before.Network == spec.Network
	return wasAutomatic || current.Labels[automaticLabel] == spec.Network
}
