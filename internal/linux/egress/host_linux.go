package egress

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Route is a route of the host.
type Route struct {
	Prefix netip.Prefix
	Link   string // the name of the outgoing interface
	Group  uint32 // the link group of that interface
}

// HostRoute looks up the route to the given address in the caller's network namespace.
func HostRoute(to netip.Addr) (Route, error) {
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return Route{}, err
	}
	defer host.Close()
	route, err := host.LookupRoute(nlx.Query{Dst: to})
	if err := errors.Join(err, route.Err); err != nil {
		return Route{}, err
	}
	link, err := host.LinkByIndex(route.Index)
	return Route{Prefix: route.Dst, Link: link.Name, Group: link.Group}, err
}
