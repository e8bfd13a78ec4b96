package egress

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// externalAddr6 is externalAddr for IPv6 (RFC 3849).
var externalAddr6 = netip.MustParseAddr("2001:db8:77::77")

// DefaultRoute describes the interface through which a container reaches the internet.
type DefaultRoute struct {
	IPv6   bool
	Ifname string     // the interface in the container
	Kind   string     // the interface's kind, such as "veth" or "macvlan"; empty for a physical device
	Addr   netip.Addr // the interface's first IPv4 address; zero if it has none
	// Ingress is the host interface on which the packets arrive: a bridge, or else the veth's host end. It is empty if
	// the packets do not pass the host's routing.
	Ingress string
}

// DefaultRoutes returns a container's default routes, IPv4 first. It omits an address family without one.
//
// The argument is a file descriptor for the container's network namespace. The caller must run in the host's namespace.
func DefaultRoutes(namespace int) ([]DefaultRoute, error) {
	guest, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer guest.Close()
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer host.Close()

	var all []DefaultRoute
	for _, to := range []netip.Addr{externalAddr, externalAddr6} {
		lookup, err := guest.LookupRoute(nlx.Query{Dst: to})
		if err != nil {
			return nil, err
		}
		if lookup.Err != nil || lookup.Type != unix.RTN_UNICAST {
			continue
		}
		route, err := describeInterface(guest, lookup.Index)
		if err != nil {
			return nil, err
		}
		if route.Ingress, err = ingressOf(host, guest, namespace, lookup.Index, lookup.Via); err != nil {
			return nil, err
		}
		route.IPv6 = to.Is6()
		all = append(all, route)
	}
	return all, nil
}

// describeInterface returns a DefaultRoute with the fields that describe the container's interface.
func describeInterface(guest *nlx.Conn, index int) (DefaultRoute, error) {
	link, err := guest.LinkByIndex(index)
	if err != nil {
		return DefaultRoute{}, err
	}
	route := DefaultRoute{Ifname: link.Name, Kind: link.Kind}
	addrs, err := guest.Addrs()
	for _, a := range addrs {
		if a.Index == index && a.Prefix.Addr().Is4() {
			route.Addr = a.Prefix.Addr()
			break
		}
	}
	return route, err
}

// ingressOf returns DefaultRoute.Ingress for the container's interface with the given index. via is the next hop.
func ingressOf(host, guest *nlx.Conn, namespace, index int, via netip.Addr) (string, error) {
	hostEnd, found, err := hostEndOf(host, guest, namespace, index)
	if err != nil || !found {
		return "", err
	}
	if hostEnd.MasterIndex == 0 {
		return hostEnd.Name, nil
	}
	bridge, bridgeErr := host.LinkByIndex(hostEnd.MasterIndex)
	addrs, addrsErr := host.Addrs()
	hostIsGateway := slices.ContainsFunc(addrs, func(a nlx.Addr) bool { return a.Index == bridge.Index && a.Prefix.Addr() == via })
	if err := errors.Join(bridgeErr, addrsErr); err != nil || via.Is4() && !hostIsGateway {
		return "", err
	}
	return bridge.Name, nil
}

// ForwardingLink returns the name of the interface by which the host would forward a packet that arrives on the
// interface in. The name is empty if the host would refuse the packet.
func ForwardingLink(in string, from, to netip.Addr) (string, error) {
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return "", err
	}
	defer host.Close()
	ingress, err := host.LinkByName(in)
	if err != nil {
		return "", err
	}
	route, err := host.LookupRoute(nlx.Query{Dst: to, Src: from, In: ingress.Index})
	if err != nil || route.Err != nil || route.Type != unix.RTN_UNICAST {
		return "", err
	}
	out, err := host.LinkByIndex(route.Index)
	return out.Name, err
}
