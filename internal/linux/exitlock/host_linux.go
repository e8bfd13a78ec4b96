package exitlock

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/uplinks"
)

// minLinkBits is the length of the shortest prefix that counts as a link. VPNs add shorter on-link routes.
const minLinkBits = 8

// Observe reads the host's interfaces.
func (l *Lock) Observe() (exitroute.Host, error) {
	began := time.Now()
	h, err := l.readHost()
	if err != nil {
		return exitroute.Host{}, err
	}
	bridges := bridgesOf(h)
	return exitroute.Host{
		ObservedAt: began, Links: h.Links, Bridges: bridges, Ports: portsOf(h, bridges), OnLink: onLinkPrefixes(h), StrictUplinks: l.strictUplinks(h),
	}, nil
}

func (l *Lock) readHost() (uplinks.Host, error) {
	c, err := nlx.Dial(l.ns, unix.NETLINK_ROUTE)
	if err != nil {
		return uplinks.Host{}, err
	}
	defer c.Close()
	var h uplinks.Host
	var errs [2]error
	h.Links, errs[0] = c.LinkList()
	h.Addrs, errs[1] = c.FamilyAddrs(unix.AF_UNSPEC)
	err = errors.Join(errs[:]...)
	for _, family := range l.families() {
		routes, routesErr := c.FamilyRoutes(family)
		h.Routes, err = append(h.Routes, routes...), errors.Join(err, routesErr)
	}
	if err != nil {
		return uplinks.Host{}, err
	}
	h.Rules, _ = c.PolicyRules() // Apply reports a kernel without policy routing.
	return h, nil
}

// PublicAddresses returns the addresses at which the internet may reach this host, sorted with IPv4 first.
//
// Containers' bridges and VPNs may use public ranges that belong to others, so such an interface counts only if it has a
// default route.
func PublicAddresses() (addrs []netip.Addr, err error) {
	l := New(-1)
	defer l.Close()
	h, err := l.readHost()
	isInternal := map[int]bool{}
	for _, link := range h.Links {
		isVirtual := slices.Contains([]string{"bridge", "veth", "tun", "wireguard"}, link.Kind)
		isInternal[link.Index] = isVirtual && !hasDefaultRoute(h, link.Index)
	}
	for _, a := range h.Addrs {
		if addr := a.Prefix.Addr(); addr.IsGlobalUnicast() && !publish.IsPrivate(addr) && !isInternal[a.Index] {
			addrs = append(addrs, addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs), err
}

func bridgesOf(h uplinks.Host) (bridges []exitroute.Bridge) {
	for _, link := range h.Links {
		if link.Kind != "bridge" {
			continue
		}
		b := exitroute.Bridge{Name: link.Name}
		for _, port := range h.Links {
			if port.MasterIndex == link.Index {
				b.Ports = append(b.Ports, port.Name)
			}
		}
		for _, a := range h.Addrs {
			if a.Index != link.Index {
				continue
			}
			b.Prefixes = append(b.Prefixes, a.Prefix.Masked())
			if a.Prefix.Addr().Is4() && !b.Gateway.IsValid() {
				b.Gateway = a.Prefix.Addr()
			}
		}
		bridges = append(bridges, b)
	}
	return bridges
}

func portsOf(h uplinks.Host, bridges []exitroute.Bridge) (ports []exitroute.Port) {
	bridgeOf, routedTo := map[string]exitroute.Bridge{}, map[int]netip.Addr{}
	for _, b := range bridges {
		for _, name := range b.Ports {
			bridgeOf[name] = b
		}
	}
	for _, r := range h.Routes {
		if r.Dst.Addr().Is4() && r.Dst.IsSingleIP() && !r.Routed {
			routedTo[r.Index] = r.Dst.Addr()
		}
	}
	for _, link := range h.Links {
		if link.Kind != "veth" || link.NetNsID == nlx.NoNSID {
			continue
		}
		port := exitroute.Port{
			Index: link.Index, PeerIndex: link.ParentIndex, Name: link.Name, Namespace: link.NetNsID, Running: link.Running(), Addr: routedTo[link.Index],
		}
		if b, isBridged := bridgeOf[link.Name]; isBridged {
			port.Bridge, port.Addr = b.Name, b.Gateway
		}
		ports = append(ports, port)
	}
	return ports
}

// onLinkPrefixes also reads the routes, because DHCPv6 assigns a /128, and only a route shows the link's prefix.
//
// A public IPv4 prefix on an uplink is not a LAN: it holds the provider's other customers.
func onLinkPrefixes(h uplinks.Host) (prefixes []netip.Prefix) {
	for _, a := range h.Addrs {
		if addr := a.Prefix.Addr(); addr.Is4() && !publish.IsPrivate(addr) && hasDefaultRoute(h, a.Index) {
			prefixes = append(prefixes, netip.PrefixFrom(addr, addr.BitLen()))
			continue
		}
		prefixes = append(prefixes, a.Prefix.Masked())
		for _, r := range h.Routes {
			onLink := r.Type == unix.RTN_UNICAST && !r.Routed
			if onLink && r.Index == a.Index && r.Dst.Contains(a.Prefix.Addr()) {
				prefixes = append(prefixes, r.Dst)
			}
		}
	}
	return slices.DeleteFunc(prefixes, func(p netip.Prefix) bool { return p.Bits() < minLinkBits || p.Addr().IsLoopback() })
}

func hasDefaultRoute(h uplinks.Host, index int) bool {
	return slices.ContainsFunc(h.Routes, func(r nlx.Route) bool { return r.Default() && r.Index == index })
}

// strictUplinks returns the value of exitroute.Host.StrictUplinks.
func (l *Lock) strictUplinks(h uplinks.Host) (names []string) {
	if !h.RoutesByMark() {
		return nil
	}
	for _, link := range h.Links {
		if hasDefaultRoute(h, link.Index) && l.effectiveSysctl(link.Name, "rp_filter") == "1" && l.effectiveSysctl(link.Name, "src_valid_mark") == "0" {
			names = append(names, link.Name)
		}
	}
	return names
}

// effectiveSysctl returns the higher of an interface's one-digit IPv4 sysctl and the value for all interfaces, as the
// kernel does. It returns "" if neither can be read.
func (l *Lock) effectiveSysctl(ifname, key string) (value string) {
	read := func() error {
		for _, name := range []string{"all", ifname} {
			text, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/" + key) // The interface may be gone.
			value = max(value, strings.TrimSpace(string(text)))
		}
		return nil
	}
	if l.ns.IsOpen() {
		_ = nsx.Do(l.ns, read) // The value then stays empty.
	} else {
		_ = read()
	}
	return value
}
