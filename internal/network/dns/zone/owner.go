package zone

import (
	"cmp"
	"slices"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Nodes translates between the IDs and the names of the cluster's nodes.
type Nodes interface {
	NodeName(id ipam.NodeID) string
	NodeID(name string) ipam.NodeID
}

// Owners assigns hosts to their owners. Forwarded ports, DNS records and DNS answers all use it, so they agree on which
// containers are replicas of each other.
type Owners struct {
	Nodes  Nodes
	Splits project.Splits
}

// Of returns the owner to which a host belongs. The replicas of one service on two nodes give different values, so use
// Includes to compare.
func (o Owners) Of(h *Host) ipam.NameOwner {
	owner := ipam.NameOwner{Node: o.Nodes.NodeName(h.Node), Project: h.Project, Namespace: NamespaceOf(h.Owner)}
	owner.External = owner.Namespace == project.ExternalNamespace
	if len(h.Services) > 0 {
		// Without a project, a service comes from the label, or is the own name of a container with a readiness probe.
		// An agent of level 8 omits the label's mark for such a container.
		mayBeOnlyProbe := h.Port != 0 && h.Services[0] == h.Name
		owner.ByLabel = h.ServiceByLabel || h.Project == "" && !mayBeOnlyProbe
		if owner.ByLabel || owner.Project != "" {
			owner.Service = h.Services[0]
		}
	}
	if owner.Project == "" || owner.Service == "" {
		owner.Name = h.Name
	}
	return owner
}

// Includes reports whether a host is the owner's container, or one of the owner's replicas. The zero owner has no hosts.
func (o Owners) Includes(owner ipam.NameOwner, h *Host) bool {
	actual := o.Of(h)
	switch {
	case owner.Node == "":
		return false
	case owner.ByLabel:
		return owner.SharesLabel(actual)
	case owner.Name != "":
		return owner.IsSame(actual)
	}
	// The label stellar.io/service replaces the compose service in a host, which keeps that service among its names.
	if actual.ByLabel && h.IsCalled(owner.Service) {
		actual.Service = owner.Service
	}
	if actual.Node == owner.Node {
		return owner.IsSame(actual)
	}
	if actual.Service != owner.Service || actual.Project != owner.Project { // This spares most searches for the node's ID.
		return false
	}
	ownersProject := project.Identity{Node: o.Nodes.NodeID(owner.Node), Project: owner.Project}
	hostsProject := project.Identity{Node: h.Node, Project: actual.Project}
	return o.Splits.InOneProject(ownersProject, hostsProject)
}

// Follow returns the pin that a port or a record needs while the host serving has its traffic. A pin follows its owner to
// the label stellar.io/service, and to another replica once the pinned container has stopped or its machine is dead. alive
// lists the pinned owner's running hosts on machines that are not dead.
func (o Owners) Follow(pin ipam.NameOwner, serving *Host, alive []Host) ipam.NameOwner {
	next := o.Of(serving)
	if next.ByLabel && !pin.ByLabel && !serving.ServiceByLabel {
		return pin // Without the mark, the container may belong to a project that is not replicated yet.
	}
	pinnedRuns := slices.ContainsFunc(alive, func(h Host) bool { return pin.IsSame(o.Of(&h)) })
	if pinnedRuns && !pin.IsSame(next) {
		return pin
	}
	return next
}

// OwnersOf returns the Owners of a state. The result keeps no reference to s.
func OwnersOf(s *ipam.State) Owners {
	names := machineNames{}
	for n := range s.Nodes() {
		if !n.Removed {
			names[n.ID] = Machine{Name: n.Name}
		}
	}
	return Owners{Nodes: names, Splits: project.SplitsOf(s.Placements())}
}

// machineNames implements Nodes with a table of machines. The ID serves as the name of a node that is not among them, so
// that its containers still have owners.
type machineNames map[ipam.NodeID]Machine

func (n machineNames) NodeName(id ipam.NodeID) string { return cmp.Or(n[id].Name, string(id)) }

func (n machineNames) NodeID(name string) ipam.NodeID {
	for id := range n {
		if n[id].Name == name {
			return id
		}
	}
	return ipam.NodeID(name)
}

// owners returns the Owners of the zone. The caller has locked z, and keeps the lock while it uses the result.
func (z *Zone) owners() Owners { return Owners{Nodes: machineNames(z.machines), Splits: z.splits} }
