package dockernet

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/linux/firewall"
)

// host is a snapshot of the local Docker daemon's networks and containers.
type host struct {
	networks   map[string]network // by name
	containers []container        // running or not, sorted by name
	info       daemonInfo
	// stellarNetworks holds the names of the cluster's networks. Only Keeper.observeFor sets it.
	stellarNetworks []string

	// Keeper.decideAll fills in the remaining fields only if a decision depends on them.
	routes      []netip.Prefix // the destinations of the routes that other programs have added
	firewall    firewall.Ruleset
	firewallErr error // why firewall may lack some of the host's rules
}

// daemonInfo holds the fields of `docker info` that this package uses.
type daemonInfo struct {
	ServerVersion       string
	DockerRootDir       string
	FirewallBackend     struct{ Driver string }
	Containerd          struct{ Address string } // since Docker 27
	DefaultAddressPools []addressPool
	Swarm               swarmInfo
}

// swarmInfo describes the daemon's role in a Swarm.
type swarmInfo struct {
	LocalNodeState   string
	ControlAvailable bool // true on a working manager
}

// hidesOverlays reports whether Docker's list of networks may lack overlays. A Swarm worker lists an overlay only while
// a local container uses it.
func (s swarmInfo) hidesOverlays() bool {
	isMember := s.LocalNodeState != "" && s.LocalNodeState != "inactive"
	return isMember && !s.ControlAvailable
}

// addressPool is a range from which Docker picks subnets with the prefix length Size.
type addressPool struct {
	Base string
	Size int
}

type container struct {
	id, name    string
	labels      map[string]string
	networkMode string
	// running is also true for a container that is paused or is waiting for an automatic restart.
	running, paused bool
	healthPending   bool // the container's health check has no result yet
	// endpoints is keyed by network name. If the container has never started, a key may be a network ID instead.
	endpoints map[string]endpoint

	// daemon.inspect fills in the remaining fields.
	autoRemove bool
	otherModes []string // the values of --pid and --ipc, such as "container:ID"
	unreadable error    // why the container's details are incomplete
}

// endpoint is a container's connection to one network.
type endpoint struct {
	networkID string // "" until the container has started in the network

	// daemon.inspect fills in the remaining fields.
	settings     endpointSettings
	fixedAddress netip.Addr
	fixedMAC     string
}

// endpointSettings is Docker's JSON for an endpoint, without the fields that Docker assigns at each start.
type endpointSettings map[string]json.RawMessage

// refersByID reports whether Docker resolves ref to the network with this ID. ref may be an abbreviated ID.
func (h host) refersByID(ref, id string) bool {
	named := h.networks[ref]
	isName := named.exists() && !named.isPlaceholder()
	return ref != "" && strings.HasPrefix(id, ref) && !isName
}

// endpointKey returns the key in c.endpoints for the network n, or "" if the container is not connected to n.
func (h host) endpointKey(c container, n network) string {
	for key := range c.endpoints {
		if h.refersByID(key, n.ID) {
			return key
		}
	}
	if _, found := c.endpoints[n.Name]; found {
		return n.Name
	}
	return ""
}

// members returns the containers that have an endpoint in a network.
func (h host) members(n network) []container {
	return slices.DeleteFunc(slices.Clone(h.containers), func(c container) bool { return h.endpointKey(c, n) == "" })
}

// affected returns the containers that are connected to a network, followed by all containers that directly or
// indirectly share a namespace with a connected container.
func (h host) affected(n network) []container {
	list := h.members(n)
	for i := 0; i < len(list); i++ {
		for _, c := range h.containers {
			if c.sharesNamespaceOf(list[i]) && indexOf(list, c.id) < 0 {
				list = append(list, c)
			}
		}
	}
	return list
}

// isOneOff reports whether `compose run` has created the container.
func (c container) isOneOff() bool { return c.labels["com.docker.compose.oneoff"] == "True" }

func (c container) sharesNamespaceOf(owner container) bool {
	return slices.ContainsFunc(append([]string{c.networkMode}, c.otherModes...), func(mode string) bool {
		return workload.NetworkMode(mode).Joins(owner.id, owner.name) // --pid and --ipc have the same syntax.
	})
}

// dependencyOn returns c's depends_on condition for the other container's service, such as "service_healthy". It
// returns "" if c does not depend on that service.
func (c container) dependencyOn(other container) string {
	if c.labels[composeProjectLabel] != other.labels[composeProjectLabel] {
		return ""
	}
	for entry := range strings.SplitSeq(c.labels["com.docker.compose.depends_on"], ",") {
		fields := strings.Split(entry, ":") // SERVICE:CONDITION:RESTART
		if len(fields) > 1 && fields[0] == other.labels["com.docker.compose.service"] {
			return fields[1]
		}
	}
	return ""
}

// container returns the container with the given ID, or the zero value if that container no longer exists.
func (h host) container(id string) container {
	if i := indexOf(h.containers, id); i >= 0 {
		return h.containers[i]
	}
	return container{}
}

func indexOf(list []container, id string) int {
	return slices.IndexFunc(list, func(c container) bool { return c.id == id })
}

// needsPlaceholder reports whether the placeholder network p is still needed. A placeholder is an empty network that is
// named after the ID of a replaced network. It lets Docker start containers whose network mode is still the old ID.
func (h host) needsPlaceholder(p network) bool {
	notReplaced := strings.HasPrefix(h.networks[p.Labels[placeholderLabel]].ID, p.Name)
	usesPlaceholder := func(c container) bool { return c.networkMode == p.Name }
	return !notReplaced && slices.ContainsFunc(h.containers, usesPlaceholder)
}
