package zone

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// RemovalGrace is how long a removed or renamed container keeps a name that another machine has too. It covers the time
// in which a container is recreated.
const RemovalGrace = 2 * time.Minute

// Local lists the names of this node's own containers, whether they run or not. In a connected network, such a name
// leads only to the local container and its replicas; see reservation. In any network, it keeps the container's compose
// project from other machines' projects of the same name; see projectScope. A Local is immutable.
type Local struct {
	Node ipam.NodeID `json:"node,omitempty"`
	// Connected lists the Stellar networks to which a Docker network of this node is connected. If there are none,
	// Containers lists only the containers of compose projects.
	Connected  []string         `json:"connected,omitempty"`
	Containers []LocalContainer `json:"containers,omitempty"`
}

// LocalContainer is a container of this node. It need not be in a Stellar network.
type LocalContainer struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Project, Service and ServiceLabel have the same meaning as the fields of project.Identity.
	Project      string       `json:"project,omitempty"`
	Service      string       `json:"service,omitempty"`
	ServiceLabel string       `json:"serviceLabel,omitempty"`
	Stopped      bool         `json:"stopped,omitempty"`
	Networks     []LocalNames `json:"networks"`
	// Links maps the aliases of Docker's --link to container names, all in lower case.
	Links map[string]string `json:"links,omitempty"`
	// Expires is set if the container has been removed or renamed. It keeps the names in Networks until then.
	Expires time.Time `json:"expires,omitzero"`
}

// LocalNames holds a local container's names in one network. A container of a compose project has one more entry, without
// a network, for the names that it has within its project.
type LocalNames struct {
	DockerNetwork string   `json:"dockerNetwork,omitempty"` // empty if only Stellar has attached the container
	Network       string   `json:"network,omitempty"`       // the Stellar network; empty unless it is a connected one
	Names         []string `json:"names"`                   // in lower case
	// DockerNames holds the names that Docker's DNS server resolves. It is set only in a connected network.
	DockerNames []string `json:"dockerNames,omitempty"`
}

// Equal reports whether both lists have the same content. Either may be nil.
func (l *Local) Equal(o *Local) bool {
	if l == nil || o == nil {
		return l == o
	}
	return l.Node == o.Node && slices.Equal(l.Connected, o.Connected) && slices.EqualFunc(l.Containers, o.Containers, LocalContainer.equal)
}

func (c LocalContainer) equal(o LocalContainer) bool {
	sameContainer := c.ID == o.ID && c.Name == o.Name
	sameIdentity := c.Project == o.Project && c.Service == o.Service && c.ServiceLabel == o.ServiceLabel
	sameState := c.Stopped == o.Stopped && c.Expires.Equal(o.Expires)
	sameNames := maps.Equal(c.Links, o.Links) && slices.EqualFunc(c.Networks, o.Networks, func(a, b LocalNames) bool {
		return a.sameNetwork(b) && slices.Equal(a.Names, b.Names) && slices.Equal(a.DockerNames, b.DockerNames)
	})
	return sameContainer && sameIdentity && sameState && sameNames
}

func (n LocalNames) sameNetwork(o LocalNames) bool {
	return n.DockerNetwork == o.DockerNetwork && n.Network == o.Network
}

// isOfProject reports whether the names apply within the container's compose project.
func (n LocalNames) isOfProject() bool { return n.sameNetwork(LocalNames{}) }

func (c *LocalContainer) isExpired() bool { return !c.Expires.IsZero() && time.Now().After(c.Expires) }

// hasName reports whether the container has the name in one of the networks that match.
func (c *LocalContainer) hasName(short string, match func(LocalNames) bool) bool {
	return slices.ContainsFunc(c.Networks, func(n LocalNames) bool { return match(n) && slices.Contains(n.Names, short) })
}

// isIn reports whether the container is in the named Docker network.
func (c *LocalContainer) isIn(dockerNetwork string) bool {
	return dockerNetwork != "" && slices.ContainsFunc(c.Networks, func(n LocalNames) bool { return n.DockerNetwork == dockerNetwork })
}

// localIndex is a Local with indexes. It is immutable, and the zero value is an empty list.
type localIndex struct {
	Local
	byName map[string][]*LocalContainer
	// inDocker holds the existing containers that are in a user-defined Docker network, by ID.
	inDocker map[string]*LocalContainer
}

func newLocalIndex(l Local) localIndex {
	x := localIndex{Local: l, byName: map[string][]*LocalContainer{}, inDocker: map[string]*LocalContainer{}}
	for i := range l.Containers {
		c := &l.Containers[i]
		for _, n := range c.Networks {
			if n.DockerNetwork != "" && c.Expires.IsZero() {
				x.inDocker[c.ID] = c
			}
			for _, name := range n.Names {
				if !slices.Contains(x.byName[name], c) {
					x.byName[name] = append(x.byName[name], c)
				}
			}
		}
	}
	return x
}

// isKnown reports whether an update has set the list.
func (x *localIndex) isKnown() bool { return x.byName != nil }

// list returns the value for Update.Local.
func (x *localIndex) list() *Local {
	if !x.isKnown() {
		return nil
	}
	return new(x.Local)
}

func (x *localIndex) connects(network string) bool { return slices.Contains(x.Connected, network) }

// named returns the containers that have the name in one of the networks that match.
func (x *localIndex) named(short string, match func(LocalNames) bool) (found []*LocalContainer) {
	for _, c := range x.byName[short] {
		if c.hasName(short, match) && !c.isExpired() {
			found = append(found, c)
		}
	}
	return found
}

// dockerContainer returns the container behind a host, or nil unless it is in a user-defined Docker network here.
func (x *localIndex) dockerContainer(h *Host) *LocalContainer {
	return x.inDocker[h.containerID()]
}

// DockerResolves reports whether the lease belongs to a local container in a connected network, and Docker's DNS server
// resolves the name to that container. The callback isShared reports whether the client is in a Docker network.
func (z *Zone) DockerResolves(short string, lease netip.Addr, isShared func(dockerNetwork string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	h := z.hosts.get(lease)
	c := z.containers.dockerContainer(&h)
	if c == nil || h.Node != z.containers.Node {
		return false
	}
	return slices.ContainsFunc(c.Networks, func(n LocalNames) bool {
		return n.Network == h.Network && isShared(n.DockerNetwork) && slices.Contains(n.DockerNames, short)
	})
}

func (x *localIndex) identity(c *LocalContainer) project.Identity {
	return project.Identity{Node: x.Node, Project: c.Project, Service: c.Service, ServiceLabel: c.ServiceLabel}
}

// setLocal replaces the list of local containers. A name that the new list lacks stays reserved for RemovalGrace, if
// another machine has that name now, or had it within RemovalGrace. So a container that is removed here and then started elsewhere resolves at once.
// The caller has locked z.
func (z *Zone) setLocal(next Local) {
	maps.DeleteFunc(z.departedNames, func(_ string, at time.Time) bool { return time.Since(at) > RemovalGrace })
	current := newLocalIndex(next)
	next.Containers = slices.Clone(next.Containers)
	for _, old := range z.containers.Containers {
		if old.isExpired() {
			continue
		}
		old.Networks = z.namesToKeep(&old, &current)
		if len(old.Networks) == 0 {
			continue
		}
		if old.Expires.IsZero() {
			old.Expires = time.Now().Add(RemovalGrace)
		}
		old.Stopped = true
		next.Containers = append(next.Containers, old)
	}
	z.containers = newLocalIndex(next)
}

// namesToKeep returns those names of a former container that have no successor in the current list, and that could
// lead to another machine.
func (z *Zone) namesToKeep(old *LocalContainer, current *localIndex) (kept []LocalNames) {
	isRemote := func(h Host) bool { return h.Node != current.Node }
	inSameProject := func(c *LocalContainer) bool { return c.Project == old.Project }
	for _, n := range old.Networks {
		networks := current.Connected
		if n.isOfProject() {
			networks = z.local.hostView.Sees // all networks
		}
		n.Names = slices.DeleteFunc(slices.Clone(n.Names), func(short string) bool {
			hasSuccessor := slices.ContainsFunc(current.named(short, n.sameNetwork), inSameProject)
			isContested := slices.ContainsFunc(networks, func(network string) bool {
				full := HostName(short, network)
				return z.hasHost(full, isRemote) || !z.departedNames[full].IsZero()
			})
			return hasSuccessor || !isContested
		})
		if len(n.Names) > 0 {
			kept = append(kept, n)
		}
	}
	return kept
}

// noteDeparture remembers the names that another machine's container shared with local containers, when that container
// leaves the zone. Two updaters with one schedule remove both machines' containers at the same time. The caller has locked z.
func (z *Zone) noteDeparture(old Host) {
	mayBeHidden := z.containers.connects(old.Network) || old.Project != ""
	if old.Node == z.containers.Node || !mayBeHidden {
		return
	}
	for _, short := range slices.Concat(old.ownNames(), old.sharedNames()) {
		if len(z.containers.byName[short]) == 0 {
			continue
		}
		if z.departedNames == nil {
			z.departedNames = map[string]time.Time{}
		}
		z.departedNames[HostName(short, old.Network)] = time.Now()
	}
}
