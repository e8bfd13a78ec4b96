package dockernet

import (
	"context"
	"fmt"
)

// ManagedNetwork returns the Stellar network for which the agent maintains the named Docker network, or "". It uses only
// saved state, so it also works before dockerd has started. It never blocks.
func (k *Keeper) ManagedNetwork(name string) (string, error) {
	cluster, err := k.cfg.Networks()
	if err != nil {
		return "", err
	}
	cluster.Connected = k.Connections()
	return k.store.records().wanted(cluster)[name].Network, nil
}

// HasNetworks reports whether any Docker network is managed or connected. It never blocks.
func (k *Keeper) HasNetworks() bool {
	if len(k.connections.all()) > 0 {
		return true
	}
	cluster, err := k.cfg.Networks()
	return err == nil && len(k.store.records().wanted(cluster)) > 0
}

// NetworkName asks dockerd for the name of the network with the given name or ID. It returns "" if there is none.
func (k *Keeper) NetworkName(ctx context.Context, ref string) (string, error) {
	n, err := k.daemon.findNetwork(ctx, ref)
	if err != nil {
		return "", fmt.Errorf("read the name of Docker's network %s: %w", ref, err)
	}
	return n.Name, nil
}
