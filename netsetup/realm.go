package netsetup

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Realm is a network besides the node's first, as the kernel needs it.
type Realm struct {
	Name     string
	Prefix   netip.Prefix // of all nodes' subnets of it
	Subnet   netip.Prefix // this node's; zero: it has none yet
	Internal bool         // no way out of the cluster
}

// Grant lets containers of one network open connections to another's. The networks are
// named by their prefixes, the first one by Config.Network. A grant that names another
// prefix opens nothing.
type Grant struct {
	From, To netip.Prefix
	Protocol uint8  // as in the header of IPv4; 0: every
	Port     uint16 // 0: every; with protocol 0, that of TCP, UDP and SCTP; other protocols have none
}

// withPorts are the protocols that have ports.
var withPorts = []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_SCTP}

// realms are the networks besides the first, and the grants between all. They are never
// changed: others take their place. A node with one network has those of newRealms without
// arguments.
type realms struct {
	network netip.Prefix // Config.Network: what no realm has of it is the first network's
	all     []Realm      // in the order of their prefixes
	grants  []Grant      // sorted, each for one protocol or all; none names an unknown network
}

// newRealms checks and sorts what it is given, and keeps none of it.
func newRealms(c Config, all []Realm, grants []Grant) (*realms, error) {
	valid, invalid := checkRealms(c, all)
	if len(invalid) > 0 {
		return nil, invalid[slices.Min(slices.Collect(maps.Keys(invalid)))]
	}
	return (&realms{network: c.Network}).with(valid, grants), nil
}

// checkRealms returns the networks that fit the node, sorted, and by name why the others do not.
func checkRealms(c Config, all []Realm) (valid []Realm, invalid map[string]error) {
	invalid = map[string]error{}
	for _, w := range slices.SortedStableFunc(slices.Values(all), func(a, b Realm) int { return a.Prefix.Addr().Compare(b.Prefix.Addr()) }) {
		switch p, last := w.Prefix, len(valid)-1; {
		case !p.IsValid() || !p.Addr().Is4() || p != p.Masked():
			invalid[w.Name] = fmt.Errorf("%w: prefix %s of network %s", ErrInvalid, p, w.Name)
		case p.Overlaps(c.Network) && p.Bits() <= c.Network.Bits():
			invalid[w.Name] = fmt.Errorf("%w: network %s has all of %s", ErrInvalid, w.Name, c.Network)
		case p.Overlaps(c.Subnet):
			invalid[w.Name] = fmt.Errorf("%w: network %s overlaps the first network's subnet %s", ErrInvalid, w.Name, c.Subnet)
		case p.Contains(RoutedGateway) || c.Network.Contains(RoutedGateway):
			invalid[w.Name] = fmt.Errorf("%w: network %s or %s contains %s, its containers' gateway", ErrInvalid, w.Name, c.Network, RoutedGateway)
		case last >= 0 && p.Overlaps(valid[last].Prefix):
			invalid[w.Name] = fmt.Errorf("%w: networks %s and %s overlap", ErrInvalid, valid[last].Name, w.Name)
		case w.Subnet.IsValid() && (w.Subnet != w.Subnet.Masked() || w.Subnet.Bits() > 30 || w.Subnet.Bits() < p.Bits() || !p.Contains(w.Subnet.Addr())):
			invalid[w.Name] = fmt.Errorf("%w: subnet %s of network %s", ErrInvalid, w.Subnet, w.Name)
		default:
			valid = append(valid, w)
		}
	}
	return valid, invalid
}

// with returns the same first network with other networks, which are valid and sorted, and the
// grants between them.
func (r *realms) with(all []Realm, grants []Grant) *realms {
	r = &realms{network: r.network, all: all}
	for _, g := range grants {
		switch {
		case !r.names(g.From) || !r.names(g.To) || g.From == g.To:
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

// widest leaves out what another grant grants, too. The grants are sorted: of two networks
// the widest comes first, and so it does of each protocol.
func widest(sorted []Grant) (out []Grant) {
	var pair, protocol Grant // the last ones without a protocol and without a port
	for i, g := range sorted {
		without := Grant{From: g.From, To: g.To}
		every := without
		every.Protocol = g.Protocol
		if i > 0 && (g == sorted[i-1] || g != without && pair == without || g != every && protocol == every) {
			continue
		}
		if out = append(out, g); g == without {
			pair = g
		} else if g == every {
			protocol = g
		}
	}
	return out
}

func compareGrants(a, b Grant) int {
	return cmp.Or(a.From.Compare(b.From), a.To.Compare(b.To), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port))
}

// equal reports whether both say the same.
func (r *realms) equal(o *realms) bool {
	return r.network == o.network && slices.Equal(r.all, o.all) && slices.Equal(r.grants, o.grants)
}

// names reports whether p is the prefix of a network.
func (r *realms) names(p netip.Prefix) bool {
	w, ok := r.of(p.Addr())
	return p == r.network || ok && w.Prefix == p
}

// of returns the network besides the first that has an address.
func (r *realms) of(a netip.Addr) (Realm, bool) {
	i, found := slices.BinarySearchFunc(r.all, a, func(w Realm, a netip.Addr) int { return w.Prefix.Addr().Compare(a) })
	if !found {
		i--
	}
	if i < 0 || !r.all[i].Prefix.Contains(a) {
		return Realm{}, false
	}
	return r.all[i], true
}

// has reports whether any network of the cluster has an address.
func (r *realms) has(a netip.Addr) bool {
	_, other := r.of(a)
	return other || r.network.Contains(a)
}

// subnets are this node's, besides that of the first network.
func (r *realms) subnets() (out []netip.Prefix) {
	for _, w := range r.all {
		if w.Subnet.IsValid() {
			out = append(out, w.Subnet)
		}
	}
	return out
}

// core is the widest prefix around a subnet of the first network that no other network touches.
func (r *realms) core(subnet netip.Prefix) netip.Prefix {
	for bits := r.network.Bits(); bits < subnet.Bits(); bits++ {
		p := netip.PrefixFrom(subnet.Addr(), bits).Masked()
		if !slices.ContainsFunc(r.all, func(w Realm) bool { return w.Prefix.Overlaps(p) }) {
			return p
		}
	}
	return subnet
}

// elsewhere are the prefixes outside the cluster's.
func (r *realms) elsewhere() (out []netip.Prefix) {
	for _, w := range r.all {
		if !r.network.Overlaps(w.Prefix) {
			out = append(out, w.Prefix)
		}
	}
	return out
}
