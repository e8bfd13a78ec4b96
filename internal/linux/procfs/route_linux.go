package procfs

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// route is an entry of a network namespace's main IPv4 routing table.
type route struct {
	device      string
	destination netip.Prefix
	gateway     netip.Addr // 0.0.0.0 for a destination on the link
}

// routesOf returns the routes in the network namespace of a process, given by its directory in /proc.
func routesOf(process string) ([]route, error) {
	fs, err := procfs.NewFS(filepath.Join(Root, process))
	if err != nil {
		return nil, err
	}
	lines, err := fs.NetRoute()
	routes := make([]route, len(lines))
	for i, line := range lines {
		destination := netip.PrefixFrom(addrOf(line.Destination), bits.OnesCount32(line.Mask))
		routes[i] = route{device: line.Iface, destination: destination, gateway: addrOf(line.Gateway)}
	}
	return routes, err
}

// addrOf converts an address that the kernel has printed as a number in the host's byte order.
func addrOf(number uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, number)))
}

// HasDefaultRoute reports whether the main routing table in the process's network namespace has a default route via the
// given IPv4 gateway.
func HasDefaultRoute(pid int, gateway netip.Addr) (bool, error) {
	routes, err := routesOf(strconv.Itoa(pid))
	return slices.ContainsFunc(routes, func(r route) bool { return r.destination.Bits() == 0 && r.gateway == gateway }), err
}

// OnLinkPrefixes returns the destinations of the IPv4 routes without a gateway, from the main routing table in the
// process's network namespace.
func OnLinkPrefixes(pid int) (prefixes []netip.Prefix, err error) {
	routes, err := routesOf(strconv.Itoa(pid))
	for _, r := range routes {
		if r.gateway.IsUnspecified() {
			prefixes = append(prefixes, r.destination)
		}
	}
	return prefixes, err
}

// DefaultInterfaces returns the interfaces that have an IPv4 default route in the main routing table of the calling
// thread's network namespace, most preferred first.
func DefaultInterfaces() (names []string, err error) {
	// Avoid /proc/net, because it shows the main thread's namespace, which a library may have changed.
	routes, err := routesOf("thread-self")
	for _, r := range routes {
		if r.destination.Bits() == 0 {
			names = append(names, r.device)
		}
	}
	return names, err
}
