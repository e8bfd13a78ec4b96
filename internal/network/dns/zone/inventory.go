package zone

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Inventory holds the names of the replicated state and of one node's own containers, for diagnosis. It is a copy, so
// its methods can run without locking the state.
type Inventory struct {
	// Peers tells which machines are dead. It may be nil.
	Peers monitor.Snapshot

	hosts, unattached []Host
	records           []Record
	machines          []Machine
	networks          []Network
	laptops           []netip.Addr
	splits            project.Splits
	placed            PlacedServices
	local             Local
	server            string // the name of a control node
}

// InventoryOf copies the names from the replicated state, as the node self sees them. local lists that node's
// containers, and may be nil.
func InventoryOf(s *ipam.State, self ipam.NodeID, local *Local) Inventory {
	in := Inventory{
		records: RecordsOf(s), networks: NetworksOf(s), local: Local{Node: self},
		splits: project.SplitsOf(s.Placements()), placed: project.SplitServices(s.Placements(), self),
	}
	if local != nil {
		in.local = *local
	}
	for n := range s.Nodes() {
		if m, ok := MachineOf(n); ok {
			in.machines = append(in.machines, m)
		}
		if in.server == "" && !n.Removed && n.Role == ipam.RoleServer {
			in.server = n.Name
		}
	}
	for _, l := range s.Clients() {
		in.laptops = append(in.laptops, l.Addr)
	}
	for sub := range s.Subnets() {
		for l := range s.Leases(sub.SubnetKey) {
			if h, ok := HostOf(s, l); ok {
				in.hosts = append(in.hosts, h)
			} else if h, ok := HolderOf(s, l); ok {
				in.unattached = append(in.unattached, h)
			}
		}
	}
	return in
}

// zone returns a zone with the inventory's names. No other goroutine has that zone, so it needs no lock.
func (in Inventory) zone() *Zone {
	z := NewZone()
	z.Apply(Update{
		Settings: &Settings{Laptops: in.laptops}, Networks: in.networks, Machines: in.machines, Records: in.records,
		Hosts: in.hosts, Unattached: in.unattached, Splits: in.splits, Placed: in.placed, Local: &in.local,
	})
	z.SetPeers(in.Peers)
	return z
}

// Resolve returns what a typed name means to the container with the given address, which may be on any node. The zero
// address stands for the node's host, which looks in the default network. The name has the form NAME or NAME.NETWORK, with
// or without the domain. The result is unknown if a record answers.
func (in Inventory) Resolve(typed string, source netip.Addr) Meaning {
	z := in.zone()
	v := z.viewOf(source)
	v.networks = in.networksOf(z.leaseAt(source))
	name := strings.TrimSuffix(strings.TrimSuffix(canonicalName(typed), "."+Domain), ".")
	candidates := []string{z.search(name, v)}
	for _, network := range v.networks { // The name may exist in another namespace.
		candidates = append(candidates, HostName(name, network))
	}
	if short, network := splitHostName(name); candidates[0] == "" && short != "" && z.hasNetwork(network) {
		candidates, v.namesNetwork = []string{name + "." + Domain}, true
	}
	for _, full := range candidates {
		m := z.meaningOf(full, &v, new(claimBuffer))
		if z.records[full] != nil || z.recordInPlaceOf(full, m) != "" {
			break
		}
		if m.IsKnown() {
			return z.explain(m, in.server)
		}
	}
	return Meaning{Name: name, Reason: ReasonUnknown}
}

// networksOf returns the networks of a host's container, beginning with the host's own.
func (in Inventory) networksOf(source Host) []string {
	if source.Name == "" {
		return []string{ipam.DefaultNetwork}
	}
	networks := []string{source.Network}
	for _, h := range in.hosts {
		if h.Node == source.Node && h.Owner == source.Owner && !slices.Contains(networks, h.Network) {
			networks = append(networks, h.Network)
		}
	}
	return networks
}
