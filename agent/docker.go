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
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
)

// A container on a managed Docker network needs no label, and gets no interface of ours.
// It has a record like any other, whose owner has the name of Docker's bridge as its interface.

// sourceDocker is the source of a network that a container is in through Docker.
const sourceDocker = "docker"

// dockerLookup is an optional part of Network. Without it, no network of Docker is a part of one of Stellar.
type dockerLookup interface {
	// DockerNetwork returns the network of which Docker's network with this name is a part; "" for none.
	DockerNetwork(ctx context.Context, name string) (string, error)
}

// DockerLink is a container's place in a Docker network that is a part of a Stellar network.
type DockerLink struct {
	Network, DockerNetwork string
	Lease, Addr            netip.Addr // Addr is the one that Docker has picked
	// Connected is true for a connected Docker network, and false for a managed network. In a connected network, Addr is
	// invalid until Docker has saved it.
	Connected bool
}

// dockerLinks returns the names of a container's networks that are Stellar's through Docker. A container can decline
// them with stellar.io/network=false.
func (a *Agent) dockerLinks(ctx context.Context, c *events.Container) (links []DockerLink, err error) {
	lookup, ok := a.cfg.Network.(dockerLookup)
	if !ok || c.Docker == nil {
		return nil, nil
	}
	if own := cmp.Or(labels.OfUser(c, labels.Trust{Prior: true}, labels.Network), c.Annotations[labels.Network]); own == "false" || own == "none" {
		return nil, nil
	}
	for _, name := range c.Docker.Networks {
		link := DockerLink{DockerNetwork: name}
		if link.Network, err = lookup.DockerNetwork(ctx, name); err == nil && link.Network == "" {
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

// useDockerLinks adds the container's Docker names and aliases to each membership that has a link. A membership in a
// managed network also uses Docker's interface, unless the container requests a setting that needs a Stellar
// interface.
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
		if w.Service == c.Docker.Service && !slices.Contains(aliases, w.Service) { // `docker network connect` has added the network
			w.Service = ""
		}
		for _, name := range aliases {
			known := slices.Contains(w.Aliases, name) || slices.Contains(w.Names, name) || name == w.Service || strings.HasPrefix(c.ID, name) && len(name) == shortID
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
		publishes := len(w.Publish) > 0 && len(links) >= len(list) // else another network has the ports
		if !publishes && w.MAC == nil && w.Ifname == "" && w.MTU == 0 {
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

// DockerChanged queues Docker's containers, because other networks of Docker are parts of Stellar's now.
func (a *Agent) DockerChanged() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(func(c *container) bool { return c.shared.docker != nil })
}

// dockerChecker is an optional part of Network. Without it, each listing inspects the containers on Docker's bridges.
type dockerChecker interface {
	// See netsetup.Network.DockerAttached.
	DockerAttached(o ipam.Owner, addr netip.Addr, pid int) bool
}

// dockerUnchanged reports whether a listing may skip a container of Docker, whose names and links change without
// an event of containerd. The caller holds the agent's lock.
func (c *container) dockerUnchanged(revision uint64) bool {
	if c.shared.docker == nil {
		return true
	}
	if c.shared.evaluated.config == nil && len(c.shared.docker.Labels) == 0 {
		return true // it asks for nothing
	}
	if revision == 0 || revision != c.shared.docker.Revision {
		return false
	}
	if c.shared.resolvConf.State == ResolvConfFailed || c.shared.mountTimedOut {
		return false
	}
	return !slices.ContainsFunc(c.current(), func(r *record) bool {
		hasOwnRoutes := r.onDockerBridge() && c.shared.more > 0 // only an attach repairs them
		return hasOwnRoutes || r.shared.shown.State != StateAttached
	})
}

// recordLabelsMatch reports whether containerd's labels, merged with Docker's, equal the labels of the last
// inspection. The caller holds the agent's lock.
func (c *container) recordLabelsMatch(record map[string]string) bool {
	if c.shared.docker == nil || len(c.shared.docker.Labels) == 0 {
		return maps.Equal(c.shared.labels, record)
	}
	all := maps.Collect(maps.All(record))
	maps.Copy(all, c.shared.docker.Labels)
	return maps.Equal(c.shared.labels, all)
}

// bridgedEndpoint is the endpoint of a container whose only network is on a bridge of Docker.
type bridgedEndpoint struct {
	owner ipam.Owner
	addr  netip.Addr
	pid   int
}

// queueDisturbed queues the containers on Docker's bridges whose link or default route has changed, except
// the containers that are due anyway.
func (a *Agent) queueDisturbed(due map[subject]bool) {
	bridged := map[subject]bridgedEndpoint{}
	a.mu.Lock()
	for s, c := range a.containers {
		if r := c.shared.records[0]; !due[s] && r.onDockerBridge() {
			bridged[s] = bridgedEndpoint{r.owner, r.shared.shown.Address, c.shared.taskPID}
		}
	}
	a.mu.Unlock()
	checker, ok := a.cfg.Network.(dockerChecker)
	for _, s := range inOrder(maps.Keys(bridged)) {
		if e := bridged[s]; !ok || !checker.DockerAttached(e.owner, e.addr, e.pid) {
			a.queue.add(s)
		}
	}
}
