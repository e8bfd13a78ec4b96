package zone

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Inventory holds the names of the replicated state and of one node's own containers, for diagnosis. It is a copy, so
// its methods can run without locking the state.
type Inventory struct {
	hosts       []Host
	records     []Record
	nodes       map[ipam.NodeID]string
	networks    []Network
	splits      project.Splits
	local       localIndex
	ownNetworks map[string]bool // the networks in which the node has a subnet
}

// InventoryOf copies the names from the replicated state, as the node self sees them. local lists that node's
// containers, and may be nil.
func InventoryOf(s *ipam.State, self ipam.NodeID, local *Local) Inventory {
	in := Inventory{records: RecordsOf(s), nodes: map[ipam.NodeID]string{}, splits: project.SplitsOf(s.Placements()), ownNetworks: map[string]bool{}}
	if local != nil {
		in.local = newLocalIndex(*local)
	}
	for n := range s.Nodes() {
		in.nodes[n.ID] = n.Name
	}
	for sub := range s.Subnets() {
		if sub.Node == self {
			in.ownNetworks[sub.Network] = true
			in.networks = append(in.networks, Network{Name: sub.Network, Prefix: sub.Prefix})
		}
		for l := range s.Leases(sub.SubnetKey) {
			if h, ok := HostOf(s, l); ok {
				in.hosts = append(in.hosts, h)
			}
		}
	}
	return in
}

// hostsByName indexes the hosts by each of their fully qualified names.
func (in Inventory) hostsByName() map[string][]*Host {
	users := map[string][]*Host{}
	for i := range in.hosts {
		h := &in.hosts[i]
		for _, name := range addNames(h.ownNames(), h.sharedNames()) {
			full := HostName(name, h.Network)
			users[full] = append(users[full], h)
		}
	}
	return users
}

// containerID returns the host's owner without its namespace.
func (h Host) containerID() string { return h.Owner[strings.IndexByte(h.Owner, '/')+1:] }

// IsDocker reports whether the host is a container of Docker.
func (h Host) IsDocker() bool {
	namespace, _, _ := strings.Cut(h.Owner, "/")
	return dockerstate.PlainNamespace(namespace) == dockerstate.Namespace
}

// Reserved describes a name that containers of this node have reserved.
type Reserved struct {
	Owners []*LocalContainer
	// Admits reports whether the name may lead to a container. It reads the host's Node, Project and Services.
	Admits func(Host) bool
}

// Reserved returns the reservation that applies when the local container at client looks up a name, which has the form
// NAME or NAME.NETWORK, with or without the domain. The boolean is false if the name is not reserved.
func (in Inventory) Reserved(name string, client netip.Addr) (Reserved, bool) {
	i := slices.IndexFunc(in.hosts, func(h Host) bool { return h.Addr == client })
	if i < 0 {
		return Reserved{}, false
	}
	asker := in.hosts[i]
	for _, h := range in.hosts {
		if h.Node == asker.Node && h.Owner == asker.Owner {
			asker.Networks = append(asker.Networks, h.Network)
		}
	}
	z := NewZone() // No other goroutine has z, so it needs no lock.
	z.Apply(Update{Networks: in.networks, Hosts: append(slices.Clip(in.hosts), asker), Splits: in.splits, Local: in.local.list()})
	v := z.viewOf(client)
	name = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), ".")+".", "."+Domain)
	name = strings.TrimSuffix(name, ".")
	r := z.reservationFor(name, &v)
	if r == nil {
		short, network := splitHostName(name)
		r = z.reservationIn(short, network, &asker)
	}
	if r == nil {
		return z.reservedInProject(name, &asker)
	}
	admits := func(h Host) bool {
		isUnreserved := h.Network != "" && !z.containers.connects(h.Network)
		return r.admits(h) || isUnreserved && r.search(v.networks) == HostName(r.short, h.Network)
	}
	return Reserved{Owners: r.owners, Admits: admits}, true
}

// reservedInProject is Inventory.Reserved for a name that only the client's compose project keeps from other machines.
func (z *Zone) reservedInProject(name string, client *Host) (Reserved, bool) {
	scope := z.scopeOf(name, client)
	if len(scope.owners) == 0 {
		short, _ := splitHostName(name)
		scope = z.scopeOf(short, client)
	}
	return Reserved{Owners: scope.owners, Admits: func(h Host) bool { return !scope.hides(h) }}, len(scope.owners) > 0
}
