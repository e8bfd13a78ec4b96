package dockernet

import (
	"context"
	"maps"
	"slices"

	"stellar.io/stellar/api"
)

// Disconnect deletes connections, and notifies the agent. It needs neither a cluster nor dockerd, and does not wait
// for a running conversion.
func (k *Keeper) Disconnect(ctx context.Context, call api.DockerDisconnection) ([]api.DockerConnectionOutcome, error) {
	var h host
	if k.daemon.DaemonPID() != "" {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		var err error
		// If dockerd does not answer, the outcomes merely lack the names of the containers.
		if h, err = k.observeFor(ctx, call.HostNetworkID); err != nil && h.isKnown() {
			return nil, err
		}
	}
	outcomes, err := disconnectionsOf(call, k.connections.all(), h)
	if err != nil || call.DryRun {
		return outcomes, err
	}
	var unconnected []string
	for _, o := range outcomes {
		if !o.Changed {
			unconnected = append(unconnected, o.Name)
		}
	}
	// A starting agent may have yet to restore the connection of such a network.
	if err := k.connections.markDisconnected(unconnected); err != nil {
		return outcomes, err
	}
	return outcomes, k.changeConnections(func(all connections) {
		for _, o := range outcomes {
			delete(all, o.Name)
		}
	})
}

// disconnectionsOf computes the outcome of each requested disconnection. It has no side effects.
func disconnectionsOf(call api.DockerDisconnection, all connections, h host) (outcomes []api.DockerConnectionOutcome, err error) {
	specs := call.Networks
	if len(specs) == 0 {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			specs = append(specs, api.DockerNetworkSpec{Name: name})
		}
	}
	for _, spec := range specs {
		o := api.DockerConnectionOutcome{DockerNetwork: h.describe(spec.Name)}
		switch c, connected := all[spec.Name]; {
		case connected:
			o.Changed, o.Network = true, c.Network
		case o.State == api.DockerManaged:
			return nil, api.Errorf(api.CodeConflict, "network %s is managed by Stellar, not connected", spec.Name).
				WithHint("`stellar docker revert` returns all networks to Docker, and restarts the containers of managed networks")
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, nil
}
