package dockernet

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// An obstacle is a reason why a Docker network cannot be managed, worded to follow "because".
// Each function in this file returns "" if it finds none.

// portableOptions are the bridge options that keep their meaning in a managed network.
var portableOptions = []string{"com.docker.network.driver.mtu", "com.docker.network.bridge.host_binding_ipv4", ipv4Option, ipv6Option}

// settingsObstacle names a setting of n that Stellar-managed Docker networks do not support, or returns "".
func settingsObstacle(n network) string {
	switch {
	case n.Driver != "bridge":
		return "it has the driver " + n.Driver
	case n.hasIPv6():
		return "it has IPv6"
	case n.IPAM.Driver != "" && n.IPAM.Driver != "default":
		return "it gets its addresses from the plugin " + n.IPAM.Driver
	}
	if others := without(n.Options, portableOptions...); len(others) > 0 {
		return "it has the option " + slices.Min(slices.Collect(maps.Keys(others)))
	}
	return ""
}

// daemonObstacle names a dockerd setting that prevents other machines from reaching Docker's containers.
func daemonObstacle(h host) string {
	if strings.HasPrefix(h.info.FirewallBackend.Driver, "nftables") {
		return "Docker's firewall backend is nftables"
	}
	return ""
}

// connectionObstacle returns an obstacle if the Stellar network s.Network is already connected to a Docker network
// other than s.Name. A Stellar network can have only one Docker network on each node.
func connectionObstacle(c Cluster, s api.DockerNetworkSpec) string {
	for _, name := range slices.Sorted(maps.Keys(c.Connected)) {
		if name != s.Name && c.Connected[name] == s.Network {
			return "Docker's network " + name + " already belongs to the same Stellar network"
		}
	}
	return ""
}

// addressObstacle looks for an address conflict that would prevent Docker from using the given Stellar network. It
// describes the conflicting Docker network or container address, or returns "".
func addressObstacle(h host, c Cluster, s StellarNetwork, current network) string {
	for _, name := range slices.Sorted(maps.Keys(h.networks)) {
		other := h.networks[name]
		// Skip the current network, because it is about to be replaced.
		if name != current.Name && !other.ConfigOnly && other.subnet().Overlaps(s.Prefix) {
			return fmt.Sprintf("Docker's network %s has addresses in %s", name, s.Prefix)
		}
	}
	_, half := dockerstate.Halves(s.Subnet)
	for _, lease := range c.Leases {
		if !half.Contains(lease.Addr) {
			continue
		}
		// The address is not a conflict if it will be free in time. A Docker container releases its Stellar address
		// when the container stops, and the conversion stops all containers of the network.
		owner := h.container(lease.Container)
		willBeStopped := !owner.running || h.endpointKey(owner, current) != ""
		willBeReleased := lease.Docker && willBeStopped
		if !willBeReleased {
			return fmt.Sprintf("another container has %s, in the half of this machine's subnet that Docker needs", lease.Addr)
		}
	}
	return ""
}

// blocker says why a container prevents the replacement of a network, and what the user can do about it. The zero value
// means that no container does.
type blocker struct{ reason, hint string }

const (
	hintAwaitEnd   = "repeat this command when that container has ended"
	hintRecreate   = "remove that container, repeat this command, and then create the container again"
	hintStartOwner = "start the stopped container, and repeat this command"
)

// containerObstacle checks whether replacing the current network with target would remove a container or lose one of
// its settings. If so, it returns a description of the problem.
//
// replaceableMACs lists the containers that are allowed to lose their MAC address. This exception applies only to
// addresses that Docker could have generated.
func containerObstacle(h host, current, target network, replaceableMACs []string) blocker {
	for _, c := range h.affected(current) {
		e := c.endpoints[h.endpointKey(c, current)]
		mayLoseMAC := slices.Contains(replaceableMACs, c.name) && h.couldHavePicked(e.fixedMAC, current)
		switch {
		case c.running && c.autoRemove && !c.isOneOff():
			return blocker{fmt.Sprintf("the container %s was started with --rm, so a restart would remove it", c.name), hintAwaitEnd}
		case c.unreadable != nil:
			return blocker{reason: fmt.Sprintf("the agent cannot read the settings of the container %s: %v", c.name, c.unreadable)}
		case e.fixedAddress.IsValid() && !target.subnet().Contains(e.fixedAddress):
			return blocker{fmt.Sprintf("the container %s has a fixed address in it", c.name), hintRecreate}
		case e.fixedMAC != "" && !mayLoseMAC: // Docker ignores the MAC address when it connects an existing container.
			return blocker{fmt.Sprintf("the container %s has a fixed MAC address in it, which you chose or an updater copied", c.name), hintRecreate}
		}
	}
	return blocker{}
}

// temporaryObstacle says why one of the network's running containers cannot be restarted right now, if that is so. An
// example is an unfinished `compose run --rm`.
func temporaryObstacle(h host, current network) blocker {
	for _, c := range h.affected(current) {
		if !c.running {
			continue
		}
		if c.autoRemove && c.isOneOff() {
			return blocker{fmt.Sprintf("the one-off container %s is still running", c.name), hintAwaitEnd}
		}
		for _, owner := range h.containers {
			if c.sharesNamespaceOf(owner) && !owner.running {
				return blocker{fmt.Sprintf("the container %s could not start again while %s is stopped", c.name, owner.name), hintStartOwner}
			}
		}
	}
	return blocker{}
}
