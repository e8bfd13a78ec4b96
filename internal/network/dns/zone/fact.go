package zone

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/namedport"
	"stellar.io/stellar/ipam"
)

const (
	// Domain ends all names of the zone.
	Domain = "stellar.internal."
	// machines is where the machines are, beside the networks.
	machines = "node"

	maxLabel = 63  // RFC 1035
	maxName  = 253 // without the last dot

	// maxShortName is the maximum length of a name that leaves room for a network's name and Domain.
	maxShortName = maxName - maxLabel - len(Domain)
	shortID      = 12 // of a long id, as nerdctl and docker show it

	// MaxServers is how many resolvers every libc uses.
	MaxServers = 3
)

// Search returns the domains in which a network's containers look for a name that is not
// complete, before those of their host: db is a container of their own network, db.staging
// one of another.
func Search(network string) []string {
	domain := strings.TrimSuffix(Domain, ".")
	return []string{network + "." + domain, domain}
}

// Host is an address of a container and what it is called.
type Host struct {
	Addr    netip.Addr  `json:"addr"`
	Network string      `json:"network"`
	Node    ipam.NodeID `json:"node"`
	Name    string      `json:"name"`  // lower case; below the network's name
	Owner   string      `json:"owner"` // NAMESPACE/CONTAINER
	// Services are names that it shares with others, while it is ready; Port is where it is
	// then, 0 when it has not said.
	Services []string `json:"services,omitempty"`
	Port     uint16   `json:"port,omitempty"`
	Unready  bool     `json:"unready,omitempty"`
	// HTTPProbe is true if Unready comes from an HTTP probe, and so applies only to Services.
	HTTPProbe bool `json:"httpProbe,omitempty"`
	// Ports are the ports that the label stellar.io/ports declares.
	Ports namedport.List `json:"ports,omitempty"`
	// AAAA: it asks for AAAA records and has its IPv6 address.
	AAAA bool `json:"aaaa,omitempty"`
	// Secondary are its own names besides Name. Aliases are answered as Services are.
	Secondary []string `json:"secondary,omitempty"`
	Aliases   []string `json:"aliases,omitempty"`
	// OwnAliases are the aliases that are not in Aliases because they are its own names too, joined by commas.
	OwnAliases string `json:"ownAliases,omitempty"`
	// Hostname, if set, is the one of Secondary by which the container calls itself, and which reverse lookups answer.
	Hostname string `json:"hostname,omitempty"`
	// Project is its compose project, CNINetwork the name of its network in the CNI configuration.
	Project    string `json:"project,omitempty"`
	CNINetwork string `json:"cniNetwork,omitempty"`
	Marks
	Kind Kind `json:"kind,omitempty"` // absent from the zones and reports of earlier releases

	// Only its own node knows the following.

	// Search are the domains outside the cluster that its resolv.conf searches.
	Search []string `json:"search,omitempty"`
	// Networks are all networks of a container with several addresses, in the order of the search.
	Networks []string `json:"networks,omitempty"`
	// Links maps an alias that only this container resolves to the name that it stands for.
	Links map[string]string `json:"links,omitempty"`
	// Resolvers answer its queries for outside names; none: the host's do.
	Resolvers []netip.Addr `json:"resolvers,omitempty"`
	// FallbackNames are the names, in lower case, of the second name server in its resolv.conf, which
	// also answers its outside names; none: it has no such server.
	FallbackNames []string `json:"fallbackNames,omitempty"`
	// HostAddr is the address at which it reaches its host, if its way out is not Stellar's interface.
	HostAddr netip.Addr `json:"hostAddr,omitzero"`
	// Plain is true for a container of Update.Unattached whose first query need not wait until it is a host.
	Plain bool `json:"plain,omitempty"`
}

// Machine is a node of the cluster.
type Machine struct {
	ID   ipam.NodeID    `json:"id"`
	Name string         `json:"name"`
	At   netip.AddrPort `json:"at"` // where its agent listens for the other nodes
	// Leaving: it is being drained. Others are answered before its containers.
	Leaving bool `json:"leaving,omitempty"`
	// LAN, Link and Hidden are those of ipam.Facts.
	LAN    string     `json:"lan,omitempty"`
	Link   netip.Addr `json:"link,omitzero"`
	Hidden bool       `json:"hidden,omitempty"`
	// Overlay is its address in its own subnet; zero if it has none.
	Overlay netip.Addr `json:"overlay,omitzero"`
	// NoPlainPath is true if the node that serves the zone sends this node's containers no unencrypted packets.
	NoPlainPath bool `json:"noPlainPath,omitempty"`
}

// Network is one prefix of a network whose addresses the zone knows. A network with several
// prefixes occurs once for each, which servers of earlier releases understand too.
type Network struct {
	Name   string       `json:"name"`
	Prefix netip.Prefix `json:"prefix"`
	// Sees are the other networks to which a grant leads: their names are answered.
	Sees []string `json:"sees,omitempty"`
}

// NetworksOf returns the networks of a state. The result is not nil, which in an Update would mean "unchanged".
func NetworksOf(s *ipam.State) []Network {
	sees := map[string][]string{}
	for g := range s.Grants() { // sorted by From and To
		sees[g.From] = append(sees[g.From], g.To)
	}
	networks := []Network{}
	cluster, _ := s.Cluster() // A state without a cluster has no networks.
	for _, n := range cluster.Networks {
		granted := slices.Compact(sees[n.Name])
		for _, p := range n.Prefixes() {
			networks = append(networks, Network{Name: n.Name, Prefix: p, Sees: granted})
		}
	}
	return networks
}

// HostOf returns what a lease of the state is called; false for one that nobody has at
// present, or whose node was removed. It is pure.
func HostOf(s *ipam.State, l ipam.Lease) (Host, bool) {
	if l.State != ipam.Attached {
		return Host{}, false
	}
	return HolderOf(s, l)
}

// HolderOf is like HostOf, but also accepts the lease of a container that does not run.
func HolderOf(s *ipam.State, l ipam.Lease) (Host, bool) {
	if n, ok := s.Node(l.Node); l.State == ipam.Cooling || !ok || n.Removed {
		return Host{}, false
	}
	return NewHost(l, s.Service(l), s.LeaseNames(l))
}

// NewHost returns all names of a lease, which need not be in the state; false if it has none
// that DNS permits. It reads the lease's Addr, Owner, Node, Hostname and Subnet.Network.
func NewHost(l ipam.Lease, svc ipam.Service, names ipam.LeaseNames) (Host, bool) {
	h := Host{
		Addr: l.Addr, Network: l.Subnet.Network, Node: l.Node, Owner: l.Owner.ID, Kind: kindOf(l.Owner),
		Port: svc.Port, Unready: svc.Name != "" && !svc.Ready, AAAA: names.AAAA,
		HTTPProbe: names.HTTPProbe, Ports: namedport.List(names.Ports),
		Project: names.Project, CNINetwork: strings.ToLower(names.CNINetwork), Marks: marksOf(names),
	}
	own := addNames(nil, slices.Concat([]string{cmp.Or(names.Primary, l.Hostname)}, ipam.SplitNames(names.Secondary), []string{NameOf("", l.Owner.ID)}))
	all := addNames(own, ipam.SplitNames(names.Aliases))
	if len(all) == 0 {
		return Host{}, false
	}
	h.Name = all[0]
	for i, name := range all[1:] {
		switch {
		case strings.EqualFold(name, svc.Name): // compose uses the service as the host name
		case i+1 < len(own):
			h.Secondary = append(h.Secondary, name)
		default:
			h.Aliases = append(h.Aliases, name)
		}
	}
	h.OwnAliases = ownAliases(own, names, svc.Name)
	if name := strings.ToLower(names.Hostname); slices.Contains(h.Secondary, name) {
		h.Hostname = name
	}
	if name := strings.ToLower(svc.Name); ValidName(name) {
		h.Services = []string{name}
	}
	if l.Owner.Namespace != "" {
		h.Owner = l.Owner.Namespace + "/" + l.Owner.ID
	}
	return h, true
}

// ownAliases returns Host.OwnAliases, given the container's own names. A compose service's name is no alias.
func ownAliases(own []string, names ipam.LeaseNames, service string) string {
	aliases := slices.DeleteFunc(addNames(nil, ipam.SplitNames(names.Aliases)), func(alias string) bool {
		if strings.EqualFold(alias, service) {
			return names.Project != ""
		}
		return !slices.Contains(own, alias)
	})
	return strings.Join(aliases, ",")
}

// addNames appends the valid names of more that list lacks, in lower case.
func addNames(list, more []string) []string {
	for _, name := range more {
		if name = strings.ToLower(name); ValidName(name) && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// hiddenID reports whether full is the name that the host has by a generated id, beside another.
func (h Host) hiddenID(full string) bool {
	id := h.containerID()
	short := NameOf("", id)
	return len(short) < len(id) && short != h.Name && full == HostName(short, h.Network)
}

// ownNames returns Name and Secondary.
func (h Host) ownNames() []string { return append([]string{h.Name}, h.Secondary...) }

// sharedNames returns the names for which the readiness of the host counts; see Rank.
func (h Host) sharedNames() []string { return slices.Concat(h.Services, h.Aliases) }

// allNames returns each name of the host once.
func (h Host) allNames() []string { return addNames(h.ownNames(), h.sharedNames()) }

// IsCalled reports whether name, in lower case, is one of the host's names in its network, whether or not it is ready.
func (h Host) IsCalled(name string) bool {
	return h.Name == name || slices.Contains(h.Secondary, name) || slices.Contains(h.Services, name) || slices.Contains(h.Aliases, name)
}

// FullName returns what a container is reached by, without the last dot; "" if by nothing.
func FullName(hostname, id, network string) string {
	name := NameOf(hostname, id)
	if name == "" || network == "" {
		return ""
	}
	return strings.TrimSuffix(HostName(name, network), ".")
}

// NameOf returns the host name if DNS can have it, else the id: of one that a machine made,
// as it is commonly shown.
func NameOf(hostname, id string) string {
	if name := strings.ToLower(hostname); ValidName(name) {
		return name
	}
	if len(id) == 64 && strings.Trim(id, "0123456789abcdef") == "" {
		id = id[:shortID]
	}
	if name := strings.ToLower(id); ValidName(name) {
		return name
	}
	return ""
}

// ValidName reports whether a name can stand below a network's. Underscores may: containers have
// them. Not at a beginning: such names are those of services' ports.
func ValidName(name string) bool {
	if name == "" || len(name) > maxShortName {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > maxLabel || strings.HasPrefix(label, "_") {
			return false
		}
		for _, c := range []byte(label) {
			if c != '-' && c != '_' && (c < '0' || c > '9') && (c < 'a' || c > 'z') {
				return false
			}
		}
	}
	return true
}

// MachineOf returns a node as the zone knows it; false for one that was removed.
func MachineOf(n ipam.Node) (Machine, bool) {
	m := Machine{ID: n.ID, Name: strings.ToLower(n.Name), Leaving: n.Draining}
	m.At, _ = netip.ParseAddrPort(n.Address)
	return m, !n.Removed && m.At.IsValid() && ValidName(m.Name)
}

func compareMachines(a, b Machine) int { return cmp.Compare(a.Name, b.Name) }
