package publicports

import (
	"net"
	"net/netip"
	"regexp"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/ipam"
)

// dockerBridge matches the names that Docker gives its bridges.
var dockerBridge = regexp.MustCompile(`^(docker0|br-[0-9a-f]{12})$`)

// host holds the addresses at which the internet can reach a node.
type host struct {
	own []netip.Addr // the public addresses on the node's interfaces
	// advertised is the public address at which other nodes dial the node, if any. If it is not in own, a NAT translates
	// it to link.
	advertised, link netip.Addr
	hidden           bool // The other nodes have failed to dial the node.
}

// advertisedHost returns what the replicated state knows about a node's addresses.
func advertisedHost(s *ipam.State, node ipam.Node) (h host) {
	facts, _ := s.Facts(node.ID)
	h.hidden = facts.Hidden
	if at, err := netip.ParseAddrPort(node.Address); err == nil && candidates.Public(at.Addr()) && !facts.Hidden {
		h.advertised = at.Addr()
	}
	h.link = s.LinkOf(node)
	if candidates.Public(facts.Link) {
		h.own = []netip.Addr{facts.Link}
	}
	return h
}

// interfaceAddresses returns the public addresses on this host's interfaces. It omits the gateway addresses of container
// networks, for which users sometimes pick a public range.
func interfaceAddresses(containerRanges []netip.Prefix) (public []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		addr := prefix.Addr()
		if err != nil || !candidates.Public(addr) {
			continue
		}
		inCluster := slices.ContainsFunc(containerRanges, func(p netip.Prefix) bool { return p.Contains(addr) })
		if !inCluster && !dockerBridge.MatchString(hostaddr.InterfaceOf(addr)) {
			public = append(public, addr)
		}
	}
	return public, err
}

// public returns all public addresses, IPv4 first.
func (h host) public() []netip.Addr {
	all := slices.Clone(h.own)
	if h.advertised.IsValid() {
		all = append(all, h.advertised)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// openAt returns the public addresses that lead to a port at the address bound. The zero Addr stands for all IPv4
// addresses, and for all IPv6 addresses too if the port serves IPv6.
func (h host) openAt(bound netip.Addr, servesIPv6 bool) []netip.Addr {
	return slices.DeleteFunc(h.public(), func(a netip.Addr) bool {
		if a.Is6() && !servesIPv6 {
			return true
		}
		return !h.leadsTo(a, bound)
	})
}

// listsForwarded reports whether the view lists a forwarded port at the address bound. A node without a known public IPv4
// address can be in a LAN or behind a cloud's 1:1 NAT. Unless it is known to be hidden, its port is listed without an
// address. That is no gap, because a cluster in a LAN would then never have a complete view.
func (h host) listsForwarded(bound netip.Addr) bool {
	if slices.ContainsFunc(h.public(), netip.Addr.Is4) {
		return len(h.openAt(bound, false)) > 0
	}
	isAtLink := !bound.IsValid() || bound.IsUnspecified() || bound == h.link
	return isAtLink && !h.hidden
}

func (h host) leadsTo(public, bound netip.Addr) bool {
	switch {
	case !bound.IsValid() || bound == public:
		return true
	case bound.IsUnspecified():
		return bound.Is4() == public.Is4()
	}
	isTranslated := public == h.advertised && !slices.Contains(h.own, public)
	return isTranslated && bound == h.link
}

// admitsInternet reports whether a port's reach and allow-list admit any client with a public address.
func admitsInternet(port api.PublicPort) bool {
	return port.Reach == publish.Anyone && port.AllowFrom.WiderThan(ipam.AllowPrivate)
}
