package dockernet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"
)

// lookupTimeout bounds the call to dockerd that a starting container may have to wait for.
const lookupTimeout = 5 * time.Second

var errDaemonStopped = errors.New("dockerd is not running")

// ConnectedNetwork returns the Stellar network to which the containers of a Docker network are attached. It returns ""
// if the network is not connected, or if the connection is suspended. After an error the answer is unknown, so the
// caller should change nothing and retry.
//
// dockerNetworkID comes from the container's saved configuration, and is empty at the container's first start. If the
// Keeper has already seen that ID, ConnectedNetwork does not ask dockerd. An outdated ID is harmless, because Docker
// refuses to start a container whose saved network is gone. ConnectedNetwork never waits for the goroutine of Run.
func (k *Keeper) ConnectedNetwork(ctx context.Context, dockerName, dockerNetworkID string) (stellarNetwork string, err error) {
	all := k.connections.all()
	if !all.mayInclude(dockerName, dockerNetworkID) {
		return "", nil
	}
	name, known := all.withID(dockerNetworkID)
	c := all[name]
	if !known {
		current, err := k.daemon.findNetwork(ctx, dockerName)
		if err != nil {
			return "", fmt.Errorf("read the settings of Docker's network %s: %w", dockerName, err)
		}
		name = current.Name
		c, known = all[name]
		if !known {
			return "", nil
		}
		if c.Seen != current.isolation() {
			c.Seen = current.isolation()
			k.Changed() // The next round saves the new settings, and reports a mismatch.
		}
	}
	cluster, err := k.cfg.Networks()
	if err != nil || c.suspension(name, cluster).found() {
		return "", err
	}
	return c.Network, nil
}

// mayInclude is a quick check that saves a call to dockerd. It returns false if a container's Docker network is
// certainly not among the connected networks.
//
// The argument ref is normally the network's name, but it can be an abbreviated ID before the container's first start.
// A ref that looks like an ID therefore counts as a possible match.
func (all connections) mayInclude(ref, id string) bool {
	_, nameMatches := all[ref]
	_, idMatches := all.withID(id)
	isHex := strings.Trim(ref, "0123456789abcdef") == ""
	mayBeID := isHex && (id == "" || strings.HasPrefix(id, ref))
	return len(all) > 0 && (nameMatches || idMatches || mayBeID)
}

// withID returns the name of the connection whose Docker network was last seen with the given ID.
func (all connections) withID(id string) (name string, found bool) {
	for name, c := range all {
		if id != "" && c.Seen.ID == id {
			return name, true
		}
	}
	return "", false
}

// findNetwork resolves a name or an abbreviated ID, and returns the zero value if Docker has no such network. It does
// not start a socket-activated dockerd.
func (d daemon) findNetwork(ctx context.Context, ref string) (network, error) {
	// List all networks instead of inspecting just one. An inspection could block, because it also reads the network's
	// endpoints, and a starting container may have locked them.
	all, err := d.listNetworks(ctx)
	if err != nil {
		return network{}, err
	}
	var byID network
	for _, n := range all {
		if n.Name == ref {
			return n, nil
		}
		if strings.HasPrefix(n.ID, ref) {
			byID = n
		}
	}
	return byID, nil
}

// listNetworks returns all of Docker's networks. It does not start a socket-activated dockerd.
func (d daemon) listNetworks(ctx context.Context) (all []network, err error) {
	if d.DaemonPID() == "" {
		return nil, errDaemonStopped
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err = d.Get(ctx, "/networks", "", &all)
	return all, err
}

// Connections maps the names of the connected Docker networks to their Stellar networks. It omits the connections that
// are known to be suspended, and is empty until the node has started. It never blocks.
func (k *Keeper) Connections() map[string]string {
	all := k.connections.all()
	if len(all) == 0 {
		return nil
	}
	cluster, err := k.cfg.Networks()
	if err != nil {
		return nil
	}
	return all.active(cluster)
}

// Connects reports whether a Docker network is connected to the given Stellar network. A suspended connection counts
// too. Connects never blocks.
func (k *Keeper) Connects(network string) bool {
	for _, c := range k.connections.all() {
		if c.Network == network {
			return true
		}
	}
	return false
}

// NamesInterfacesEth returns connection.EthNames for a Stellar network. It never blocks.
func (k *Keeper) NamesInterfacesEth(network string) bool {
	for _, c := range k.connections.all() {
		if c.Network == network && c.EthNames {
			return true
		}
	}
	return false
}

// OnConnectionsChange sets the function that is called when the answers of ConnectedNetwork or Connections may have
// changed. The function must not block.
func (k *Keeper) OnConnectionsChange(fn func()) { k.onConnectionsChange.Store(&fn) }

func (k *Keeper) notifyConnections() {
	k.notified.Store(new(k.Connections()))
	if fn := k.onConnectionsChange.Load(); fn != nil {
		(*fn)()
	}
}

// saveSeen records the current settings of the connected Docker networks, and which restored connections are automatic.
// It deletes a connection that stands in for a managed network if Docker has that network, or if the agent creates it.
func (k *Keeper) saveSeen(cluster Cluster, h host) error {
	return k.connections.update(func(all connections) {
		maps.DeleteFunc(all, func(name string, c connection) bool {
			isManaged := h.networks[name].isManaged() || cluster.Networks[c.Network].Everywhere
			return c.WasManaged && isManaged
		})
		all.markRestoredAsAutomatic(cluster, h)
		for name, c := range all {
			c.Seen = h.networks[name].isolation()
			all[name] = c
		}
	})
}

// reviewConnections returns a problem for each suspended connection, keyed by Docker network name. It also
// notifies the agent if the set of active connections has changed since the last notification.
func (k *Keeper) reviewConnections(cluster Cluster) problems {
	all, found := k.connections.all(), problems{}
	for name, c := range all {
		if p := c.problem(name, cluster); p.message != "" {
			found[name] = p
		}
	}
	if !maps.Equal(all.active(cluster), *k.notified.Load()) {
		k.notifyConnections()
	}
	return found
}
