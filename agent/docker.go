package agent

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// A container on a managed Docker network needs no label, and uses Docker's interface instead of a Stellar interface.
// The agent keeps an ordinary record for the container, with the name of Docker's bridge as the interface name.

// sourceDocker is the source of an endpoint that was requested by joining a Docker network.
const sourceDocker = "docker"

// DockerNetworks knows this node's managed and connected Docker networks. The agent asks only about Docker's containers.
type DockerNetworks interface {
	// ManagedNetwork is like Network.DockerNetwork, but answers from saved state, and so needs no bridge.
	ManagedNetwork(name string) (string, error)
	// ConnectedNetwork returns the Stellar network to which a Docker network is connected, or "". id may be empty or
	// outdated. After an error, the agent changes nothing and asks again later.
	ConnectedNetwork(ctx context.Context, name, id string) (string, error)
	// Connections maps the names of the connected Docker networks to their Stellar networks. It never blocks.
	Connections() map[string]string
	// NamesInterfacesEth reports whether the interfaces in a connected Stellar network get names that begin with "eth".
	// It never blocks.
	NamesInterfacesEth(network string) bool
	// HasDockerNetworks reports whether any Docker network is managed or connected. It never blocks.
	HasDockerNetworks() bool
	// DockerNetworkName asks dockerd for the name of the network with the given name or ID, or "" if there is none.
	DockerNetworkName(ctx context.Context, ref string) (string, error)
}

// seemsManaged reports, without asking dockerd or the kernel, whether one of a container's Docker networks is managed.
func (a *Agent) seemsManaged(c *events.Container) bool {
	if c.Docker == nil {
		return false
	}
	return slices.ContainsFunc(c.Docker.Networks, func(name string) bool {
		network, err := a.cfg.Networks.ManagedNetwork(name)
		return err == nil && network != ""
	})
}

// DockerLink records that a container is in a Stellar network because it has joined a Docker network. Two kinds of
// Docker networks have this effect. A managed network was created by the agent and uses the Stellar network's
// addresses. A connected network is an ordinary Docker network whose containers get an additional interface from
// Stellar.
type DockerLink struct {
	Network, DockerNetwork string
	Lease, Addr            netip.Addr // Stellar assigned Lease, and Docker assigned Addr.
	// Connected is true for a connected Docker network, and false for a managed network. In a connected network, Addr is
	// invalid until Docker has saved it.
	Connected bool
}

// dockerLinks returns the container's memberships in managed and connected Docker networks. A container can opt out
// with stellar.io/network=false.
func (a *Agent) dockerLinks(ctx context.Context, c *events.Container) (links []DockerLink, err error) {
	if c.Docker == nil {
		return nil, nil
	}
	own := cmp.Or(labels.OfUser(c, labels.Trust{Prior: true}, labels.Network), c.Annotations[labels.Network])
	if own != "" && labelspec.Declines(own, a.cfg.Networks.Names()) {
		return nil, nil
	}
	for _, name := range c.Docker.Networks {
		link := DockerLink{DockerNetwork: name}
		if link.Network, err = a.cfg.Network.DockerNetwork(ctx, name); err == nil && link.Network == "" {
			link, err = a.connectedLink(ctx, c, name)
		}
		if err != nil {
			return nil, err
		}
		if link.Network != "" {
			links = append(links, link)
		}
	}
	return links, nil
}

// linksWithoutBridge returns the managed Docker networks in which a container has a lease, although their bridges are
// missing. links is the result of dockerLinks.
//
// After a power cut, containerd still has the records of Docker's containers, but no tasks. The bridges return only when
// dockerd starts. Until then, a missing bridge does not mean that the container has left the network.
func (in *inspector) linksWithoutBridge(c *events.Container, links []DockerLink) (missing []DockerLink, err error) {
	if c.Docker == nil || stateOf(c.Task) == taskLive {
		return nil, nil
	}
	for _, r := range in.c.shared.records {
		lease, leased := in.agent.cfg.Leases.Lookup(r.owner)
		explainsLease := func(l DockerLink) bool { return l.Network == lease.Network }
		if !leased || slices.ContainsFunc(slices.Concat(links, missing), explainsLease) {
			continue
		}
		for _, name := range c.Docker.Networks {
			network, err := in.agent.cfg.Networks.ManagedNetwork(name)
			if err != nil {
				return nil, err
			}
			if network != "" && network == lease.Network {
				missing = append(missing, DockerLink{Network: network, DockerNetwork: name})
			}
		}
	}
	return missing, nil
}

// useDockerLinks merges a container's Docker settings, such as its DNS aliases, into its Stellar configuration. list
// has one entry for each of the container's Stellar networks. Only the networks that also appear in links are changed.
//
// In a managed Docker network, the container's endpoint normally reuses the interface that Docker has created. The
// container gets a separate Stellar interface only if it requests published ports, a MAC address, an MTU or an
// interface name from Stellar.
func useDockerLinks(list []membership, links []DockerLink, c *events.Container) {
	for i := range list {
		m := &list[i]
		at := slices.IndexFunc(links, func(l DockerLink) bool { return l.Network == m.network })
		if at < 0 {
			continue
		}
		w, aliases := m.config, c.Docker.Aliases[links[at].DockerNetwork]
		if w.Source == "" {
			w.Source = sourceDocker
		}
		if w.Service == c.Docker.Service && !slices.Contains(aliases, w.Service) {
			// A network that was added with `docker network connect` has no alias for the service.
			w.Service = ""
		}
		for _, name := range aliases {
			isShortID := strings.HasPrefix(c.ID, name) && len(name) == shortID
			known := slices.Contains(w.Aliases, name) || slices.Contains(w.Names, name) || name == w.Service || isShortID
			if !known && labels.ValidName(name) && len(strings.Join(w.Aliases, ","))+len(name) < ipam.MaxNameList {
				w.Aliases = append(slices.Clip(w.Aliases), name)
			}
		}
		if links[at].Connected {
			// Docker answers AAAA queries in a network with IPv6. Stellar does the same, unless the AAAA label overrides it.
			if cmp.Or(c.Labels[labels.AAAA], c.Annotations[labels.AAAA]) == "" {
				w.AAAA = c.Docker.Endpoints[links[at].DockerNetwork].HasIPv6
			}
			continue
		}
		// Publishing ports requires a Stellar interface. This network has to provide one only if the container joined
		// all its Stellar networks through Docker. Otherwise, another network already has such an interface.
		publishes := len(w.Publish) > 0 && len(links) >= len(list)
		configuresInterface := w.MAC != nil || w.Ifname != "" || w.MTU != 0
		if !publishes && !configuresInterface {
			w.Ifname = dockerstate.BridgeName(links[at].DockerNetwork)
		}
	}
}

// onDockerBridge reports whether the record's endpoint uses Docker's interface.
func (r *record) onDockerBridge() bool { return dockerstate.IsBridgeName(r.owner.Interface) }

// attachedDockerLinks returns the container's links that have an endpoint, with their addresses.
func (c *container) attachedDockerLinks() (attached []DockerLink) {
	for _, link := range c.dockerLinks {
		for _, r := range c.order {
			isAttached := r.shared.network == link.Network && r.endpoint != nil
			if isAttached && (link.Connected || r.onDockerBridge()) {
				link.Lease, link.Addr = r.endpoint.Addr, cmp.Or(r.endpoint.DockerAddr, r.endpoint.ConnectedAddr)
				attached = append(attached, link)
			}
		}
	}
	return attached
}

// DockerChanged queues all Docker containers for inspection. Call it when the set of managed or connected Docker
// networks changes.
func (a *Agent) DockerChanged() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(func(c *container) bool { return c.shared.docker != nil })
}

// dockerUnchanged reports whether the agent may skip the container when it polls for changes in Docker. The agent polls
// each time it lists all containers, because containerd sends no event when Docker changes a container's names or
// networks.
//
// revision is the current version of Docker's metadata for the container. Even at the same revision, the result is
// false if a mount or an endpoint may need repair. The caller holds the agent's lock.
func (c *container) dockerUnchanged(revision uint64) bool {
	if c.shared.docker == nil {
		return true
	}
	if c.shared.evaluated.config == nil && len(c.shared.docker.Labels) == 0 {
		return true // The container requests no network.
	}
	if revision == 0 || revision != c.shared.docker.Revision {
		return false
	}
	if c.shared.resolvConf.State == ResolvConfFailed {
		return false
	}
	return !slices.ContainsFunc(c.current(), func(r *record) bool {
		hasOwnRoutes := r.onDockerBridge() && c.shared.more > 0 // Only a repeated attach repairs such routes.
		return hasOwnRoutes || r.shared.shown.State != StateAttached
	})
}

// recordLabelsMatch reports whether the labels in containerd's container record are unchanged since the last
// inspection.
//
// That inspection saved containerd's labels and Docker's labels in a single map. To compare like with like,
// recordLabelsMatch first adds the saved Docker labels to a copy of its argument. The caller holds the agent's lock.
func (c *container) recordLabelsMatch(record map[string]string) bool {
	if c.shared.docker == nil || len(c.shared.docker.Labels) == 0 {
		return maps.Equal(c.shared.labels, record)
	}
	all := maps.Collect(maps.All(record))
	maps.Copy(all, c.shared.docker.Labels)
	return maps.Equal(c.shared.labels, all)
}

// bridgedEndpoint is the endpoint of a container whose only network uses a Docker bridge.
type bridgedEndpoint struct {
	owner ipam.Owner
	addr  netip.Addr
	pid   int
}

// queueDisturbed checks the containers that use a Docker bridge. If a container's link or default route has changed, it
// queues the container for repair. The argument is the set of containers that will be inspected anyway and therefore
// need no check.
func (a *Agent) queueDisturbed(due map[subject]bool) {
	bridged := map[subject]bridgedEndpoint{}
	a.mu.Lock()
	for s, c := range a.containers {
		if r := c.shared.records[0]; !due[s] && r.onDockerBridge() {
			bridged[s] = bridgedEndpoint{r.owner, r.shared.shown.Address, c.shared.taskPID}
		}
	}
	a.mu.Unlock()
	for _, s := range inOrder(maps.Keys(bridged)) {
		if e := bridged[s]; !a.cfg.Network.DockerAttached(e.owner, e.addr, e.pid) {
			a.queue.add(s)
		}
	}
}
