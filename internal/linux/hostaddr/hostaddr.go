// Package hostaddr reads this host's addresses and the interfaces that have them. It keeps no
// state: each call asks the kernel, in the network namespace of the calling thread.
package hostaddr

import (
	"cmp"
	"iter"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Outward is the IPv4 address by which the host's packets leave it. A VPN that has taken them is
// passed over: it may end at any time, and the others may not be in it.
func Outward() netip.Addr {
	a := leaving(net.Dialer{}, "192.0.2.1:9")
	if name := InterfaceOf(a); name == "" || isWire(name) {
		return a
	}
	for _, name := range defaultInterfaces() {
		if !isWire(name) {
			continue
		}
		for other, p := range addresses() {
			if other == name && p.Addr().Is4() && !p.Addr().IsLinkLocalUnicast() {
				return p.Addr()
			}
		}
	}
	return a
}

// OutwardIPv6 is the IPv6 address by which the host's packets leave it, but not a temporary one.
func OutwardIPv6() netip.Addr {
	const preferPublic = 2 // IPV6_PREFER_SRC_PUBLIC
	stable := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // only a preference
		})
	}}
	if a := leaving(stable, "[2001:db8::1]:9"); a.IsGlobalUnicast() {
		return a
	}
	return netip.Addr{}
}

// isWire reports whether an interface has a hardware address, as cards have and VPNs have not.
func isWire(name string) bool {
	i, err := net.InterfaceByName(name)
	return err == nil && len(i.HardwareAddr) > 0
}

// defaultInterfaces are those of the main table's default routes, which VPNs leave there. The
// kernel lists the preferred ones first.
func defaultInterfaces() (names []string) {
	// Not /proc/net: it follows the main thread, which a library may have moved to another namespace.
	text, _ := os.ReadFile("/proc/thread-self/net/route") // without it there is no choice
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 7 && f[1] == "00000000" && f[7] == "00000000" {
			names = append(names, f[0])
		}
	}
	return names
}

// leaving is the address that the kernel would take for a packet to somewhere outside.
func leaving(d net.Dialer, outside string) netip.Addr {
	// Connecting a datagram socket sends nothing; the kernel only picks the address.
	c, err := d.Dial("udp", outside)
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	local, err := netip.ParseAddrPort(c.LocalAddr().String())
	if err != nil || local.Addr().IsLoopback() {
		return netip.Addr{}
	}
	return local.Addr()
}

// Uplinks are the interfaces by which other nodes' packets come in: the one that has an
// address of this node, and others on the same link, for a host answers for its addresses
// by any of its cards. None: no interface has the address.
func Uplinks(addr netip.Addr) (names []string) {
	var own netip.Prefix
	var others []string
	prefixes := map[string][]netip.Prefix{}
	for name, p := range addresses() {
		if p.Addr() == addr && !own.IsValid() {
			own, names = p, []string{name}
			continue
		}
		if len(prefixes[name]) == 0 {
			others = append(others, name)
		}
		prefixes[name] = append(prefixes[name], p)
	}
	for _, name := range others {
		onLink := slices.ContainsFunc(prefixes[name], func(p netip.Prefix) bool { return p.Masked() == own.Masked() })
		if own.IsValid() && onLink && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// InterfaceOf is the interface that has an address, "" if none has, or none can be
// listed.
func InterfaceOf(addr netip.Addr) string {
	for name, p := range addresses() {
		if p.Addr() == addr {
			return name
		}
	}
	return ""
}

// addresses yields the host's, each with its interface; none if they cannot be listed. It can run
// every second, so it does not list the links, of which each container has one.
func addresses() iter.Seq2[string, netip.Prefix] {
	return func(yield func(string, netip.Prefix) bool) {
		c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer c.Close()
		addrs, _ := c.FamilyAddrs(unix.AF_UNSPEC)
		slices.SortStableFunc(addrs, func(a, b nlx.Addr) int { return cmp.Compare(a.Index, b.Index) })
		var link nlx.Link
		for _, a := range addrs {
			if link.Index != a.Index {
				if link, err = c.LinkByIndex(a.Index); err != nil {
					continue // deleted meanwhile
				}
			}
			if !yield(link.Name, a.Prefix) {
				return
			}
		}
	}
}

// ForContainers is the address for nerdctl's host-gateway: the host's first IPv4 address, as in nerdctl,
// except for link-local ones. The gateway of routed containers is one, and comes and goes with their networks.
func ForContainers() netip.Addr {
	for _, p := range addresses() {
		if p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}
