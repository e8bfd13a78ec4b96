package zone

import (
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Namesake is one of several unrelated containers that have the same name. It also stands for its replicas.
type Namesake struct {
	Container, Node string // names
	Namespace       string // of the container's lease; empty if Stopped
	Stopped         bool
	// UniqueName is a name in the same network that leads only to this container and its replicas, and that it keeps
	// when it is recreated. It is empty if there is no such name.
	UniqueName string
}

// String returns a text such as "panel on node home".
func (n Namesake) String() string {
	if n.Stopped {
		return n.Container + " on node " + n.Node + " (stopped)"
	}
	return n.Container + " on node " + n.Node
}

// bearer is a container that has a name in a network.
type bearer struct {
	id        string
	name      string
	namespace string
	names     []string // all its names in the network; names that replicas share come first
	stopped   bool
	identity  project.Identity
}

// markedIdentity refines h.Identity by the host's marks. A host with any mark runs on a node that publishes all marks, so
// it is certain whether the host has the label stellar.io/service.
func markedIdentity(h Host) project.Identity {
	id := h.Identity()
	if !id.MayHaveLabel || h.Marks == (Marks{}) {
		return id
	}
	id.MayHaveLabel = false
	if h.ServiceByLabel {
		id.ServiceLabel = id.Service
	}
	return id
}

// bearersIn indexes the containers of a network by their names. It includes this node's stopped containers if the network
// is connected here.
func (in Inventory) bearersIn(network string) map[string][]*bearer {
	var all []*bearer
	for _, h := range in.hosts {
		if h.Network != network {
			continue
		}
		namespace, _, _ := strings.Cut(h.Owner, "/")
		all = append(all, &bearer{id: h.containerID(), name: h.Name, namespace: namespace, names: addNames(h.sharedNames(), h.ownNames()), identity: markedIdentity(h)})
	}
	for i := range in.local.Containers {
		c := &in.local.Containers[i]
		attached := slices.IndexFunc(all, func(b *bearer) bool { return b.id == c.ID && b.identity.Node == in.local.Node })
		names := slices.IndexFunc(c.Networks, func(n LocalNames) bool { return n.Network == network })
		switch {
		case attached >= 0:
			all[attached].identity = in.local.identity(c)
		case names >= 0 && c.Stopped:
			all = append(all, &bearer{id: c.ID, name: c.Name, names: c.Networks[names].Names, stopped: true, identity: in.local.identity(c)})
		}
	}
	byName := map[string][]*bearer{}
	for _, b := range all {
		for _, name := range b.names {
			byName[name] = append(byName[name], b)
		}
	}
	return byName
}

// related reports whether two containers are meant to share their names.
func (in Inventory) related(a, b *bearer) bool {
	isSameContainer := a.identity.Node == b.identity.Node && a.id == b.id
	return isSameContainer || in.splits.SharesNames(a.identity, b.identity)
}

// unrelated returns one container for each group of related containers, and prefers a running one.
func (in Inventory) unrelated(all []*bearer) (distinct []*bearer) {
	for _, b := range all { // The running containers come first.
		if !slices.ContainsFunc(distinct, func(other *bearer) bool { return in.related(b, other) }) {
			distinct = append(distinct, b)
		}
	}
	return distinct
}

func (in Inventory) namesake(b *bearer) Namesake {
	return Namesake{Container: b.name, Node: in.nodes[b.identity.Node], Namespace: b.namespace, Stopped: b.stopped}
}

// Namesakes returns the unrelated containers that have a name in a network, or nil unless there are several.
func (in Inventory) Namesakes(name, network string) (all []Namesake) {
	byName := in.bearersIn(network)
	distinct := in.unrelated(byName[name])
	if len(distinct) < 2 {
		return nil
	}
	for _, b := range distinct {
		n := in.namesake(b)
		isUnique := func(name string) bool {
			isGenerated := name != b.id && name == NameOf("", b.id)
			return !isGenerated && len(in.unrelated(byName[name])) == 1
		}
		if i := slices.IndexFunc(b.names, isUnique); i >= 0 {
			n.UniqueName = b.names[i]
		}
		all = append(all, n)
	}
	return all
}

// Ambiguity describes names in a connected network that do not lead where a client of this node may expect.
type Ambiguity struct {
	Network string
	Names   []string
	// Elsewhere lists the running containers of other machines that have the names. If Stopped is empty, the names lead
	// to all of them, although they are unrelated.
	Elsewhere []Namesake
	// Stopped lists the local containers that have reserved the names. No container of Elsewhere is answered then.
	Stopped []Namesake
}

// Ambiguities returns the names that lead to namesakes on several machines, and the names that only a stopped container
// withholds. A name that a running local container has is not ambiguous.
func (in Inventory) Ambiguities() (all []Ambiguity) {
	for _, network := range in.local.Connected {
		byName := in.bearersIn(network)
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			a, found := in.ambiguity(name, network, byName[name])
			if !found {
				continue
			}
			i := slices.IndexFunc(all, func(other Ambiguity) bool {
				return other.Network == network && slices.Equal(other.Elsewhere, a.Elsewhere) && slices.Equal(other.Stopped, a.Stopped)
			})
			if i < 0 {
				i, all = len(all), append(all, a)
			}
			all[i].Names = append(all[i].Names, name)
		}
	}
	return all
}

// ambiguity inspects one name, given all containers that have it in the network.
func (in Inventory) ambiguity(name, network string, bearers []*bearer) (_ Ambiguity, found bool) {
	a := Ambiguity{Network: network}
	remote := slices.DeleteFunc(slices.Clone(bearers), func(b *bearer) bool { return b.identity.Node == in.local.Node })
	if len(remote) == 0 {
		return a, false
	}
	nodes := map[ipam.NodeID]bool{}
	for _, b := range in.unrelated(remote) {
		a.Elsewhere, nodes[b.identity.Node] = append(a.Elsewhere, in.namesake(b)), true
	}
	owners := in.local.named(name, func(n LocalNames) bool { return n.Network == network })
	if len(owners) == 0 {
		if len(nodes) > 1 {
			return a, true
		}
		owners = in.local.named(name, func(n LocalNames) bool { return in.local.hasClientOf(network, n.DockerNetwork) })
	}
	for _, c := range owners {
		owner := &bearer{id: c.ID, name: c.Name, stopped: true, identity: in.local.identity(c)}
		if !c.Stopped || slices.ContainsFunc(remote, func(b *bearer) bool { return in.related(owner, b) }) {
			return a, false
		}
		a.Stopped = append(a.Stopped, in.namesake(owner))
	}
	slices.SortFunc(a.Stopped, func(x, y Namesake) int { return strings.Compare(x.Container, y.Container) })
	return a, len(a.Stopped) > 0
}

// hasClientOf reports whether a running container is both in a Stellar network and in a Docker network.
func (x *localIndex) hasClientOf(network, dockerNetwork string) bool {
	return slices.ContainsFunc(x.Containers, func(c LocalContainer) bool {
		inNetwork := slices.ContainsFunc(c.Networks, func(n LocalNames) bool { return n.Network == network })
		return !c.Stopped && inNetwork && c.isIn(dockerNetwork)
	})
}
