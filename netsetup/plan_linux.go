package netsetup

import (
	"bytes"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// fix holds the netlink requests that correct one deviation from the wanted kernel state. Planning a fix does not send
// its requests; applyFixes does.
type fix struct {
	what     string
	requests []nlx.Request
}

// applyFixes sends the requests in order, and stops at the first failure.
func applyFixes(fixes []fix) error {
	var requests []nlx.Request
	for _, f := range fixes {
		requests = append(requests, f.requests...)
	}
	return nlx.Sequence(requests...)
}

// planLink returns the fixes that bring a host-side interface to its wanted state. Setting the link up is the last fix.
func planLink(c *nlx.Conn, have nlx.Link, want linkState) (fixes []fix) {
	add := func(wrong bool, what string, r nlx.Request) {
		if wrong {
			fixes = append(fixes, fix{what, []nlx.Request{r}})
		}
	}
	i, moved := have.Index, have.MasterIndex != want.master
	add(have.Alias != want.alias, "alias", setAlias(c, i, want.alias))
	add(have.Group != linkGroup, "group", setGroup(c, i))
	add(!bytes.Equal(have.HardwareAddr, want.mac), "mac", setMAC(c, i, want.mac))
	add(have.MTU != want.mtu, "mtu", setMTU(c, i, want.mtu))
	add(moved, "master", setMaster(c, i, want.master))
	add(want.master != 0 && (moved || have.Port != want.port), "bridge port", setBridgePort(c, i, want.port))
	add(!have.IPv4.Has(want.settings), "settings", setSysctls(c, i, want.settings...))
	add(!have.Up(), "up", setUp(c, i))
	return fixes
}

// foundEntries holds the neighbour entry, route and FDB state that the host's kernel currently has for an endpoint's
// address.
type foundEntries struct {
	neighbour *netlink.Neigh
	route     *nlx.Route // the active host route for the address
	pinned    bool       // the FDB entry is right
}

// planEntries returns the fixes for an endpoint's route, neighbour entry and FDB entry. The link must be up. If another
// program has an IPv4 route for the address, planEntries keeps that route and returns ErrHostRoute.
func planEntries(c *nlx.Conn, have foundEntries, want hostEntries) (fixes []fix, err error) {
	var neighbour []nlx.Request
	if want.fdbPort != 0 && !have.pinned {
		neighbour = append(neighbour, setFDB(c, want.fdbPort, want.mac))
	}
	if !want.isNeighbour(have.neighbour) {
		neighbour = append(neighbour, setNeighbour(c, want.link, want.addr, want.mac, want.marked))
	}
	if len(neighbour) > 0 {
		fixes = append(fixes, fix{"neighbour", neighbour})
	}
	var route []nlx.Request
	switch {
	case !want.route.Dst.IsValid(), have.route != nil && want.isRoute(*have.route):
		return fixes, nil
	case want.addr.Is6():
		route = append(route, replaceRoute(c, want.route.Netlink()))
	case have.route == nil:
		route = append(route, addRoute(c, want.route.Netlink(), nil))
	case have.route.Protocol == protocol:
		route = append(route, deleteRoute(c, have.route.Netlink()), addRoute(c, want.route.Netlink(), nil))
	default:
		return fixes, fmt.Errorf("%w: %s", ErrHostRoute, want.addr)
	}
	return append(fixes, fix{"endpoint route", route}), nil
}

// addEntries writes all entries without reading them first.
func addEntries(c *nlx.Conn, want hostEntries) error {
	fixes, _ := planEntries(c, foundEntries{}, want) // planEntries fails only because of an existing route.
	return applyFixes(fixes)
}

// isNeighbour reports whether e, which may be nil, is the wanted neighbour entry.
func (w hostEntries) isNeighbour(e *netlink.Neigh) bool {
	permanent := e != nil && e.State == unix.NUD_PERMANENT
	return permanent && (w.mac == nil || bytes.Equal(e.HardwareAddr, w.mac))
}

// isFDB reports whether e is the wanted FDB entry.
func (w hostEntries) isFDB(e *netlink.Neigh) bool {
	pinned := e.MasterIndex == w.link && e.State == unix.NUD_NOARP && e.Flags&netlink.NTF_STICKY != 0
	return pinned && e.LinkIndex == w.fdbPort && bytes.Equal(e.HardwareAddr, w.mac)
}

// isRoute reports whether the kernel's route r matches the wanted route w.route. The caller must already have checked
// that r leads to w.addr.
func (w hostEntries) isRoute(r nlx.Route) bool {
	r.LinkDown = false
	if w.addr.Is6() {
		return r == w.route
	}
	return r.Type == w.route.Type && r.Protocol == protocol && r.Index == w.route.Index && !r.Via.IsValid() && r.Src == w.route.Src
}
