package netsetup

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// NetworkSpec describes a named network for SetNetworks. The default network is described by Config instead.
//
// A network with several prefixes needs one NetworkSpec per prefix. Set Subnet only in the spec whose Prefix contains
// the subnet.
type NetworkSpec struct {
	Name     string
	Prefix   netip.Prefix // contains all nodes' subnets of the network
	Subnet   netip.Prefix // this node's subnet, or zero if it has none yet
	Internal bool         // its containers cannot connect to anything outside the cluster
	PartOf   netip.Prefix // the network's first prefix, if this spec describes an additional prefix
	NoDocker bool         // no Docker bridge may join the network
	NoGuests bool         // containers on Docker's other bridges may not connect, even if Ingress allows them
}

// Grant lets the containers of one network connect to the containers of another. Networks are identified by their
// prefixes, and the default network by Config.Network. A grant with an unknown prefix is ignored.
type Grant struct {
	From, To netip.Prefix
	Protocol uint8  // the IPv4 protocol number, or 0 for all protocols
	Port     uint16 // 0 means all ports; a port without a Protocol applies to TCP, UDP and SCTP
}

// withPorts are the protocols that have ports.
var withPorts = []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP}

// localNetwork extends a NetworkSpec with the settings that this node uses to attach containers.
type localNetwork struct {
	NetworkSpec
	named   bool // it is not the default network
	routed  bool // endpoints use routed links instead of the bridge
	gateway netip.Addr
}

// capacity returns the most endpoints that the network can have on this node, and the reason.
func (w localNetwork) capacity() (limit int, reason string) {
	if w.routed {
		return 1<<(32-w.Subnet.Bits()) - 2, "the maximum for subnet " + w.Subnet.String()
	}
	return MaxEndpoints, "the maximum for a bridge; routed mode allows more"
}

// networkList has the node's networks and the grants between them. It is never modified.
type networkList struct {
	// all lists the default network first, followed by the named networks sorted by prefix. The default network's
	// prefix is the cluster's whole range. An address in that range belongs to the default network unless a named
	// network contains it.
	all    []localNetwork
	grants []Grant // sorted, with one entry for each protocol and pair of known prefixes
	// allPrefixes maps a prefix to all prefixes of its network. It omits networks with a single prefix.
	allPrefixes map[netip.Prefix][]netip.Prefix
}

// defaultOnly returns a networkList that contains only the default network.
func defaultOnly(c Config) *networkList {
	return &networkList{all: []localNetwork{{NetworkSpec: NetworkSpec{Prefix: c.Network, Subnet: c.Subnet}, routed: c.routed(), gateway: c.Gateway}}}
}

// newNetworkList validates and sorts the networks and grants. It does not retain the slices.
func newNetworkList(c Config, named []NetworkSpec, grants []Grant) (*networkList, error) {
	valid, invalid := checkNetworks(c, named)
	if len(invalid) > 0 {
		return nil, invalid[slices.Min(slices.Collect(maps.Keys(invalid)))]
	}
	r := defaultOnly(c).with(valid, nil)
	var pairs []Grant
	for _, g := range grants {
		if !r.hasPrefix(g.From) || !r.hasPrefix(g.To) || r.joins(g.From, g.To) {
			continue
		}
		for _, from := range r.prefixesOf(g.From) {
			for _, to := range r.prefixesOf(g.To) {
				pairs = append(pairs, Grant{from, to, g.Protocol, g.Port})
			}
		}
	}
	return r.with(valid, pairs), nil
}

// prefixesOf returns all prefixes of the network that has the prefix p, sorted.
func (r *networkList) prefixesOf(p netip.Prefix) []netip.Prefix {
	if all := r.allPrefixes[p]; all != nil {
		return all
	}
	return []netip.Prefix{p}
}

// joins reports whether two prefixes belong to one network.
func (r *networkList) joins(p, q netip.Prefix) bool {
	return p == q || slices.Contains(r.allPrefixes[p], q)
}

// checkNetworks validates the named networks. It returns the valid networks in sorted order, and the errors keyed by
// network name.
//
// Named networks use routed links even in bridge mode. This forces all traffic between networks through the host's IP
// layer, where the isolation rules apply.
func checkNetworks(c Config, all []NetworkSpec) (valid []localNetwork, invalid map[string]error) {
	invalid = map[string]error{}
	for _, w := range slices.SortedStableFunc(slices.Values(all), func(a, b NetworkSpec) int { return a.Prefix.Addr().Compare(b.Prefix.Addr()) }) {
		switch p, last := w.Prefix, len(valid)-1; {
		case !p.IsValid() || !p.Addr().Is4() || p != p.Masked():
			invalid[w.Name] = fmt.Errorf("%w: prefix %s of network %s", ErrInvalid, p, w.Name)
		case p.Overlaps(c.Network) && p.Bits() <= c.Network.Bits():
			invalid[w.Name] = fmt.Errorf("%w: network %s covers all of %s", ErrInvalid, w.Name, c.Network)
		case p.Overlaps(c.Subnet):
			invalid[w.Name] = fmt.Errorf("%w: network %s overlaps the default network's subnet %s", ErrInvalid, w.Name, c.Subnet)
		case p.Contains(RoutedGateway) || c.Network.Contains(RoutedGateway):
			invalid[w.Name] = fmt.Errorf("%w: network %s or %s contains %s, its containers' gateway", ErrInvalid, w.Name, c.Network, RoutedGateway)
		case last >= 0 && p.Overlaps(valid[last].Prefix):
			invalid[w.Name] = fmt.Errorf("%w: networks %s and %s overlap", ErrInvalid, valid[last].Name, w.Name)
		case w.Subnet.IsValid() && !usableSubnet(w.Subnet, p):
			invalid[w.Name] = fmt.Errorf("%w: subnet %s of network %s", ErrInvalid, w.Subnet, w.Name)
		default:
			valid = append(valid, localNetwork{NetworkSpec: w, named: true, routed: true, gateway: RoutedGateway})
		}
	}
	return valid, invalid
}

// usableSubnet reports whether subnet lies within network, has no host bits set, and is a /30 or larger.
func usableSubnet(subnet, network netip.Prefix) bool {
	withinNetwork := subnet.Bits() >= network.Bits() && network.Contains(subnet.Addr())
	return withinNetwork && subnet == subnet.Masked() && subnet.Bits() <= 30
}

// with returns a copy of r with different named networks and grants. The networks must be valid and sorted.
func (r *networkList) with(named []localNetwork, grants []Grant) *networkList {
	r = &networkList{all: slices.Concat(r.all[:1], named), allPrefixes: map[netip.Prefix][]netip.Prefix{}}
	byFirst := map[netip.Prefix][]netip.Prefix{}
	for _, w := range named {
		first := cmp.Or(w.PartOf, w.Prefix)
		byFirst[first] = append(byFirst[first], w.Prefix)
	}
	for _, w := range named {
		if all := byFirst[cmp.Or(w.PartOf, w.Prefix)]; len(all) > 1 {
			r.allPrefixes[w.Prefix] = all
		}
	}
	for _, g := range grants {
		switch {
		case !r.hasPrefix(g.From) || !r.hasPrefix(g.To) || g.From == g.To:
		case g.Port == 0 || slices.Contains(withPorts, g.Protocol):
			r.grants = append(r.grants, g)
		case g.Protocol == 0:
			for _, g.Protocol = range withPorts {
				r.grants = append(r.grants, g)
			}
		}
	}
	slices.SortFunc(r.grants, compareGrants)
	r.grants = widest(r.grants)
	return r
}

// widest removes each grant that another grant covers. It relies on the sort order, in which a grant for all protocols
// or all ports precedes the narrower grants for the same networks.
func widest(sorted []Grant) (out []Grant) {
	var pair, protocol Grant // the latest grant for all protocols, and the latest for all ports
	for i, g := range sorted {
		allProtocols := Grant{From: g.From, To: g.To}
		allPorts := Grant{From: g.From, To: g.To, Protocol: g.Protocol}
		coveredByPair := g != allProtocols && pair == allProtocols
		coveredByProtocol := g != allPorts && protocol == allPorts
		if i > 0 && (g == sorted[i-1] || coveredByPair || coveredByProtocol) {
			continue
		}
		out = append(out, g)
		if g == allProtocols {
			pair = g
		} else if g == allPorts {
			protocol = g
		}
	}
	return out
}

func compareGrants(a, b Grant) int {
	return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
}

// equal reports whether both lists have the same networks and grants.
func (r *networkList) equal(o *networkList) bool {
	return slices.Equal(r.all, o.all) && slices.Equal(r.grants, o.grants)
}

// clusterRange is the default network's prefix.
func (r *networkList) clusterRange() netip.Prefix { return r.all[0].Prefix }

// named returns all networks but the default network.
func (r *networkList) named() []localNetwork { return r.all[1:] }

// needsIsolation reports whether the list has more than one network, and therefore needs isolation rules.
func (r *networkList) needsIsolation() bool { return len(r.all) > 1 }

// hasPrefix reports whether any network in the list has exactly the prefix p.
func (r *networkList) hasPrefix(p netip.Prefix) bool {
	return p == r.clusterRange() || p.IsValid() && r.of(p.Addr()).Prefix == p
}

// of returns the network that contains an address, or the zero value if there is none.
func (r *networkList) of(a netip.Addr) localNetwork {
	named := r.named()
	i, found := slices.BinarySearchFunc(named, a, func(w localNetwork, a netip.Addr) int { return w.Prefix.Addr().Compare(a) })
	if !found {
		i--
	}
	switch {
	case i >= 0 && named[i].Prefix.Contains(a):
		return named[i]
	case r.clusterRange().Contains(a):
		return r.all[0]
	}
	return localNetwork{}
}

// isLocal reports whether an address is in one of this node's subnets.
func (r *networkList) isLocal(a netip.Addr) bool { return r.of(a).Subnet.Contains(a) }

// subnets returns this node's subnets. If routedOnly is true, it omits the bridge's subnet.
func (r *networkList) subnets(routedOnly bool) (out []netip.Prefix) {
	for _, w := range r.all {
		if w.Subnet.IsValid() && (w.routed || !routedOnly) {
			out = append(out, w.Subnet)
		}
	}
	return out
}

// outside returns the prefixes of the networks outside the cluster's range.
func (r *networkList) outside() (out []netip.Prefix) {
	for _, w := range r.all {
		if !r.clusterRange().Overlaps(w.Prefix) {
			out = append(out, w.Prefix)
		}
	}
	return out
}
