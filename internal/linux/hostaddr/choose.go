package hostaddr

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/linux/nlx"
)

// containerGroup is the link group of the interfaces that Stellar creates for containers.
const containerGroup = 147

// Own is an address of this host.
type Own struct {
	Addr      netip.Addr
	Interface string
}

// Chooser chooses among the host's addresses. Unless the operator names their interface, it never chooses the addresses
// that lead to containers.
type Chooser struct {
	// Tunnel is the name of Stellar's tunnel, whose address belongs to the containers' subnet.
	Tunnel string
}

// Reachable returns the addresses at which other machines may dial this host. It omits the IPv6 addresses of an
// interface that has an IPv4 address.
func (c Chooser) Reachable() []Own {
	all := c.external(func(netip.Prefix) bool { return true })
	return slices.DeleteFunc(slices.Clone(all), func(own Own) bool {
		isIPv4There := func(other Own) bool { return other.Interface == own.Interface && other.Addr.Is4() }
		return own.Addr.Is6() && slices.ContainsFunc(all, isIPv4There)
	})
}

// Resolve sets l.Addr to an address of the host that matches l's pattern, or to zero if there is none. Of several
// addresses it takes preferred, and otherwise the first in the order of byPreference. A literal address stays as it is.
func (c Chooser) Resolve(l hostport.Local, preferred netip.Addr) hostport.Local {
	var matches []netip.Addr
	switch {
	case l.Interface != "":
		matches = addressesOn(l.Interface)
	case l.Range.IsValid():
		for _, own := range c.external(func(p netip.Prefix) bool { return l.Range.Contains(p.Addr()) }) {
			matches = append(matches, own.Addr)
		}
	default:
		return l
	}
	l.Addr = cmp.Or(matches...)
	if slices.Contains(matches, preferred) {
		l.Addr = preferred
	}
	return l
}

// Toward returns the address by which this host reaches target. It returns the zero value if only the default route leads
// there, or none. If target is an IPv6 address, Toward prefers an IPv4 address of the same interface.
func (c Chooser) Toward(target netip.Addr) netip.Addr {
	if !target.IsGlobalUnicast() {
		return netip.Addr{}
	}
	source := stableSourceFor(target)
	// A VPN may route the host's own LAN too, but the link is the better way to a neighbour.
	onLink := c.external(func(p netip.Prefix) bool { return p.Contains(target) })
	switch {
	case slices.ContainsFunc(onLink, func(own Own) bool { return own.Addr == source }):
	case len(onLink) > 0:
		source = onLink[0].Addr
	case source == stableSourceFor(internetIPv4), source == stableSourceFor(internetIPv6):
		return netip.Addr{}
	}
	if first := cmp.Or(addressesOn(InterfaceOf(source))...); source.Is6() && first.Is4() {
		return first
	}
	return source
}

// addressesOn returns the addresses of an interface in the order of byPreference, without link-local ones.
func addressesOn(name string) (addrs []netip.Addr) {
	var prefixes []netip.Prefix
	for other, p := range addresses() {
		if other == name && !p.Addr().IsLinkLocalUnicast() {
			prefixes = append(prefixes, p)
		}
	}
	slices.SortStableFunc(prefixes, byPreference)
	for _, p := range prefixes {
		addrs = append(addrs, p.Addr())
	}
	return addrs
}

// byPreference sorts IPv4 before IPv6, and addresses with a subnet before single ones, which are often floating.
func byPreference(a, b netip.Prefix) int {
	rank := func(p netip.Prefix) int {
		if p.IsSingleIP() {
			return p.Addr().BitLen() + 1
		}
		return p.Addr().BitLen()
	}
	return cmp.Compare(rank(a), rank(b))
}

// external returns the wanted addresses in the order of byPreference, or nothing after an error. It omits interfaces
// that are down or lead to containers.
func (c Chooser) external(wanted func(netip.Prefix) bool) (out []Own) {
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil
	}
	defer conn.Close()
	addrs, _ := conn.FamilyAddrs(unix.AF_UNSPEC)
	addrs = slices.DeleteFunc(addrs, func(a nlx.Addr) bool { return !a.Prefix.Addr().IsGlobalUnicast() || !wanted(a.Prefix) })
	slices.SortStableFunc(addrs, func(a, b nlx.Addr) int { return byPreference(a.Prefix, b.Prefix) })
	kinds := linkKinds{conn: conn}
	for _, a := range addrs {
		link, err := conn.LinkByIndex(a.Index)
		isUsable := err == nil && link.Up() && link.Name != c.Tunnel
		if isUsable && !kinds.leadsToContainers(link, a.Prefix) {
			out = append(out, Own{a.Prefix.Addr(), link.Name})
		}
	}
	return out
}

// linkKinds classifies interfaces. It lists all links only for a bridge, because that is slow with many containers.
type linkKinds struct {
	conn  *nlx.Conn
	links []nlx.Link
}

// leadsToContainers reports whether an interface with the given address is the gateway of containers: Stellar's own, a
// bridge whose only ports are veths, or the host's end of a point-to-point veth. A host that is itself a container has
// such interfaces too, and its default route tells them apart.
func (k *linkKinds) leadsToContainers(link nlx.Link, addr netip.Prefix) bool {
	isRoutedVeth := link.Kind == "veth" && addr.IsSingleIP()
	switch {
	case link.Group == containerGroup:
		return true
	case link.Kind != "bridge" && !isRoutedVeth, slices.Contains(defaultInterfaces(), link.Name):
		return false
	case isRoutedVeth:
		return true
	}
	if k.links == nil {
		k.links, _ = k.conn.LinkList() // After an error, the bridge counts as the containers'.
	}
	return !slices.ContainsFunc(k.links, func(port nlx.Link) bool { return port.MasterIndex == link.Index && port.Kind != "veth" })
}

// Has reports whether an interface of the host has addr.
func Has(addr netip.Addr) bool { return addr.IsValid() && InterfaceOf(addr) != "" }

// HasInterface reports whether the host has an interface of that name.
func HasInterface(name string) bool {
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.LinkByName(name)
	return err == nil
}
