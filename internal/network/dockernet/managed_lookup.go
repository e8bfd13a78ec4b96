package dockernet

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
