package dockernet

import (
	"maps"
	"slices"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// DaemonRuns reports whether dockerd's process exists. It does not connect to Docker's socket.
func (k *Keeper) DaemonRuns() bool { return k.daemon.processExists() }

// NetworksWithoutDaemon returns the sorted names of the Docker networks that are in the cluster, if dockerd does not run.
// Otherwise it returns nil. It does not connect to Docker's socket, because systemd would then start dockerd.
func (k *Keeper) NetworksWithoutDaemon() []string {
	cluster, err := k.cluster()
	if err != nil || k.daemon.processExists() {
		return nil
	}
	names := slices.Collect(maps.Keys(cluster.Connected))
	for name, spec := range k.store.records().wanted(cluster) {
		// A network with --docker is wanted on every machine, also on one that has no Docker.
		_, hasBridge := cluster.Bridges[dockerstate.BridgeName(name)]
		if hasBridge || !cluster.Networks[spec.Network].Everywhere {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
