// Package egress finds the interface by which a packet leaves a container or the host. It changes nothing.
//
// The package runs in the agent. Start reading at container_linux.go.
package egress

import (
	"errors"
	"net/netip"
	"regexp"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/rules"
)

// externalAddr is a sample destination for looking up a container's default route. The address is reserved for
// documentation (RFC 5737), so no other route should match it.
var externalAddr = netip.MustParseAddr("198.51.100.77")

// plainName matches interface names without characters that are special to iptables, such as the wildcard "+".
var plainName = regexp.MustCompile(`^\w[\w.-]*$`)

// Link describes the veth pair through which a container's default route leads.
type Link struct {
	HostIfname string // the name of the pair's host-side interface
	// Bridge is the name of the host bridge that serves as the container's gateway. Addr is the container's address on
	// that bridge. Gateway is the bridge's address, and Ifname is the interface in the container. Without such a
	// bridge, these fields are empty.
	Bridge, Ifname string
	Addr, Gateway  netip.Addr
}

// ContainerLink returns the veth pair that carries a container's default route. The Link is zero if no default route
// leads to the host, as with macvlan or a VPN inside the container.
//
// The argument is a file descriptor for the container's network namespace. The caller must run in the host's namespace.
func ContainerLink(namespace int) (Link, error) {
	guest, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return Link{}, err
	}
	defer guest.Close()
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return Link{}, err
	}
	defer host.Close()

	route, err := guest.LookupRoute(nlx.Query{Dst: externalAddr})
	if err != nil || route.Err != nil || route.Type != unix.RTN_UNICAST {
		return Link{}, err
	}
	hostEnd, found, err := hostEndOf(host, guest, namespace, route.Index)
	if err != nil || !found {
		return Link{}, err
	}
	link := Link{HostIfname: hostEnd.Name}
	if hostEnd.MasterIndex == 0 {
		return link, nil
	}

	bridge, bridgeErr := host.LinkByIndex(hostEnd.MasterIndex)
	hostAddrs, hostErr := host.Addrs()
	guestAddrs, guestErr := guest.Addrs()
	guestEnd, linkErr := guest.LinkByIndex(route.Index)
	if err := errors.Join(bridgeErr, hostErr, guestErr, linkErr); err != nil {
		return Link{}, err
	}
	hostIsGateway := slices.ContainsFunc(hostAddrs, func(a nlx.Addr) bool { return a.Index == bridge.Index && a.Prefix.Addr() == route.Via })
	own := slices.IndexFunc(guestAddrs, func(a nlx.Addr) bool { return a.Index == route.Index && a.Prefix.Contains(route.Via) })
	usable := bridge.Kind == "bridge" && plainName.MatchString(bridge.Name)
	if usable && hostIsGateway && own >= 0 {
		link.Bridge, link.Addr = bridge.Name, guestAddrs[own].Prefix.Addr()
		link.Ifname, link.Gateway = guestEnd.Name, route.Via
	}
	return link, nil
}

// hostEndOf returns the host-side veth peer of the container interface with the given index. found is false if the
// interface is not a veth, or if its peer is not in the host's namespace.
func hostEndOf(host, guest *nlx.Conn, namespace, index int) (hostEnd nlx.Link, found bool, err error) {
	guestEnd, err := guest.LinkByIndex(index)
	if err != nil || guestEnd.Kind != "veth" {
		return nlx.Link{}, false, err
	}
	hostEnd, err = host.LinkByIndex(guestEnd.ParentIndex)
	if errors.Is(err, unix.ENODEV) {
		return nlx.Link{}, false, nil
	}
	id, idErr := host.GetNetNsIdByFd(namespace)
	if err := errors.Join(err, idErr); err != nil {
		return nlx.Link{}, false, err
	}
	isPeer := hostEnd.Kind == "veth" && hostEnd.ParentIndex == index
	return hostEnd, isPeer && hostEnd.NetNsID == id, nil
}

// DockerUsesNftables reports whether dockerd filters its bridges in its own nftables table, as it does with
// --firewall-backend=nftables. An ACCEPT rule in iptables cannot override a drop in that table.
func DockerUsesNftables() (bool, error) {
	keeper := rules.New(-1)
	defer keeper.Close()
	return keeper.HasChain(rules.IPv4, "docker-bridges", "filter-FORWARD")
}
