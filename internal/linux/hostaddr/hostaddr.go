// Package hostaddr reads this host's addresses and the interfaces that have them. It keeps no
// state: each call asks the kernel, in the network namespace of the calling thread.
//
// The package runs in the agent and in the CLI. Start reading at hostaddr.go.
package hostaddr

import (
	"cmp"
	"iter"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/procfs"
)

// Only a default route leads to these addresses, which are reserved for documentation.
var internetIPv4, internetIPv6 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")

// Outward returns the source address of the host's outgoing IPv4 traffic. If that traffic goes through a VPN, Outward
// prefers the physical interface's address, because the VPN may disconnect and other nodes may not be in it.
func Outward() netip.Addr {
	a := stableSourceFor(internetIPv4)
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

// OutwardIPv6 returns the source address of the host's outgoing IPv6 traffic, preferring stable addresses to temporary
// ones.
func OutwardIPv6() netip.Addr {
	if a := stableSourceFor(internetIPv6); a.IsGlobalUnicast() {
		return a
	}
	return netip.Addr{}
}

// isWire reports whether an interface has a hardware address. Network cards have one, and most VPN interfaces do not.
func isWire(name string) bool {
	i, err := net.InterfaceByName(name)
	return err == nil && len(i.HardwareAddr) > 0
}

// defaultInterfaces returns the interfaces that have a default route in the main table, most preferred first. This
// finds the physical uplink even while a VPN carries the traffic, because VPNs usually leave the original default route
// in place.
func defaultInterfaces() []string {
	names, _ := procfs.DefaultInterfaces() // The list is empty after an error.
	return names
}

// stableSourceFor returns the source address that the kernel would choose to reach target, preferring stable IPv6
// addresses to temporary ones.
func stableSourceFor(target netip.Addr) netip.Addr {
	const preferPublic = 2 // IPV6_PREFER_SRC_PUBLIC
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // only a preference
		})
	}}
	// Connecting a datagram socket sends nothing; the kernel only picks the address.
	c, err := d.Dial("udp", netip.AddrPortFrom(target, 9).String())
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

// Uplinks returns the interfaces on which packets for addr may arrive, or nil if the host does not have addr. Besides
// the interface that has the address, it includes others in the same subnet, because Linux answers ARP for its
// addresses on any interface.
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

// InterfaceOf returns the name of the interface that has addr. It returns "" if there is none or if the lookup fails.
func InterfaceOf(addr netip.Addr) string {
	for name, p := range addresses() {
		if p.Addr() == addr {
			return name
		}
	}
	return ""
}

// addresses yields the host's addresses with their interface names, or nothing after an error. It may run every second,
// so it avoids listing all links, which is slow with many containers.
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

// ForContainers returns the address for nerdctl's host-gateway. Like nerdctl, it uses the host's first IPv4 address.
// Link-local addresses are skipped, because Stellar's link-local gateway disappears when the routed networks are
// removed.
func ForContainers() netip.Addr {
	for _, p := range addresses() {
		if p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}
