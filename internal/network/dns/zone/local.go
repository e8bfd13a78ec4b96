package zone

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// Local lists the names of this node's containers that the leases do not show: Docker's containers, which have no lease
// while they are stopped, and the members of compose projects. A Local is immutable.
type Local struct {
	Node       ipam.NodeID      `json:"node,omitempty"`
	Containers []LocalContainer `json:"containers,omitempty"`
}

// LocalContainer is a container of this node. It need not be in a Stellar network.
type LocalContainer struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Namespace is as in Host.Namespace. It is empty for a container of Docker.
	Namespace string `json:"namespace,omitempty"`
	// Project, Service and ServiceLabel have the same meaning as the fields of project.Identity.
	Project      string       `json:"project,omitempty"`
	Service      string       `json:"service,omitempty"`
	ServiceLabel string       `json:"serviceLabel,omitempty"`
	Stopped      bool         `json:"stopped,omitempty"`
	Networks     []LocalNames `json:"networks"`
	// Links maps the aliases of Docker's --link to container names, all in lower case.
	Links map[string]string `json:"links,omitempty"`
	// Aliases are the names in the label stellar.io/aliases.
	Aliases []string `json:"aliases,omitempty"`
}

// LocalNames holds a local container's names in one network. A container of a compose project has one more entry, without
// a network, for the names that it has within its project.
type LocalNames struct {
	DockerNetwork string   `json:"dockerNetwork,omitempty"` // empty if only Stellar has attached the container
	Network       string   `json:"network,omitempty"`       // the Stellar network; empty if it is not in the cluster
	Names         []string `json:"names"`                   // in lower case
	// DockerNames holds the names that Docker's DNS server resolves. It is set only in a connected network.
	DockerNames []string `json:"dockerNames,omitempty"`
}

// isIn reports whether the container is in the named Docker network.
func (c *LocalContainer) isIn(dockerNetwork string) bool {
	return dockerNetwork != "" && slices.ContainsFunc(c.Networks, func(n LocalNames) bool { return n.DockerNetwork == dockerNetwork })
}

// claim returns the container's claim, given its node. A running container counts by its host, once it has one.
func (c *LocalContainer) claim(node ipam.NodeID) *Claim {
	owner := ipam.NameOwner{Project: c.Project, Namespace: cmp.Or(c.Namespace, ipam.DefaultNamespace)}
	owner.Service, owner.ByLabel = strings.ToLower(cmp.Or(c.ServiceLabel, c.Service)), c.ServiceLabel != ""
	if owner.Project == "" || owner.Service == "" {
		owner.Name = strings.ToLower(c.Name)
	}
	claim := &Claim{Owner: owner, Node: node, Container: c.ID, presence: expected, isDocker: c.Namespace == ""}
	if c.Stopped {
		claim.presence = stopped
	}
	return claim
}

// hasAlias is like Host.hasAlias, for one of the container's names.
func (c *LocalContainer) hasAlias(name string) bool {
	isOwn := strings.EqualFold(name, c.Name) || strings.EqualFold(name, c.Service) || strings.EqualFold(name, c.ServiceLabel)
	return !isOwn || slices.Contains(c.Aliases, name)
}

// localIndex is a Local with indexes. It is immutable, and the zero value is an empty list.
type localIndex struct {
	Local
	names heldNames
	// inDocker holds the containers that are in a user-defined Docker network, by ID.
	inDocker map[string]*LocalContainer
}

func newLocalIndex(l Local) localIndex {
	x := localIndex{Local: l, names: heldNames{}, inDocker: map[string]*LocalContainer{}}
	for i := range l.Containers {
		c := &l.Containers[i]
		claim := c.claim(l.Node)
		for _, n := range c.Networks {
			if n.DockerNetwork != "" {
				x.inDocker[c.ID] = c
			}
			for _, name := range n.Names {
				held := heldName{claim: claim, network: n.Network, dockerNetwork: n.DockerNetwork, isAlias: c.hasAlias(name)}
				x.names[name] = append(x.names[name], held)
			}
		}
	}
	return x
}

// isKnown reports whether an update has set the list.
func (x *localIndex) isKnown() bool { return x.names != nil }

// list returns the value for Update.Local.
func (x *localIndex) list() *Local {
	if !x.isKnown() {
		return nil
	}
	return new(x.Local)
}

// dockerContainer returns the container behind a host, or nil unless it is in a user-defined Docker network here.
func (x *localIndex) dockerContainer(h *Host) *LocalContainer {
	return x.inDocker[h.containerID()]
}

// setLocal replaces the list of local containers. The caller has locked z.
func (z *Zone) setLocal(next Local) {
	former := z.containers.names
	z.containers = newLocalIndex(next)
	for short, list := range former {
		for _, held := range list {
			if !slices.ContainsFunc(z.containers.names[short], held.isSameAs) {
				z.noteDeparture(short, held)
			}
		}
	}
}
