package dockernet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// An obstacle is a reason why a Docker network cannot be converted, worded to follow "because".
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

// plainObstacle returns the reason why the ordinary Docker network n cannot become a Stellar-managed network. It looks
// for choices of the user that the conversion would override, such as a custom subnet.
func plainObstacle(h host, n network, q request, r record) string {
	if obstacle := settingsObstacle(n); obstacle != "" {
		return obstacle
	}
	// The compose file does not describe a network that was created outside the project. For such a network, check the
	// settings that Docker reports.
	createdOutsideProject := q.project() != "" && q.project() != n.Labels[composeProjectLabel]
	foreign := q.spec.External || createdOutsideProject
	if foreign && n.Labels[secondInterfaceLabel] == "true" {
		return "it has the label " + secondInterfaceLabel
	}
	// A subnet that the user chose prevents the conversion. But the agent also sets an explicit subnet when it undoes a
	// conversion and restores the original network. Do not mistake that subnet for the user's choice.
	restored := r.Original.exists() && r.Original.subnet() == n.subnet()
	hasExplicitSubnet := foreign && h.chosenSubnets[n.ID]
	chosen := hasExplicitSubnet || !looksPickedByDocker(h, n)
	if chosen && !restored {
		return "it has its own subnet"
	}
	return ""
}

// builtinPools are the address pools that dockerd uses if default-address-pools is not configured.
var builtinPools = []addressPool{{"172.16.0.0/12", 16}, {"192.168.0.0/16", 20}}

// looksPickedByDocker reports whether Docker could have picked the network's addresses by itself.
func looksPickedByDocker(h host, n network) bool {
	if len(n.IPAM.Config) != 1 {
		return false
	}
	p, subnet := n.IPAM.Config[0], n.subnet()
	if p.IPRange != "" || len(p.AuxiliaryAddresses) > 0 || p.Gateway != subnet.Addr().Next().String() {
		return false
	}
	return slices.ContainsFunc(slices.Concat(h.info.DefaultAddressPools, builtinPools), func(p addressPool) bool {
		base, err := netip.ParsePrefix(p.Base)
		return err == nil && base.Contains(subnet.Addr()) && p.Size == subnet.Bits()
	})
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
//
// After a permanent obstacle, `stellar compose up` can fall back to connecting the network without converting it. A
// temporary obstacle makes the conversion fail instead, so that the user can retry later. The fallback would be wrong
// here, because it would stay in effect after the obstacle has gone.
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
