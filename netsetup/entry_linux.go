package netsetup

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// maxLookups is the maximum number of routed endpoints whose routes and neighbour entries are looked up individually.
// With more endpoints, the kernel's tables are dumped instead.
const maxLookups = 64

// repairEntries repairs the host's IPv4 routes, neighbour entries and FDB entries for the endpoints. It continues after an error.
func (ls *endpointLinks) repairEntries(c *nlx.Conn, eps []endpoint) (err error) {
	want, have := make([]hostEntries, len(eps)), make([]foundEntries, len(eps))
	for i, ep := range eps {
		want[i] = ls.wantIPv4(ep).host
	}
	bridged := slices.ContainsFunc(eps, func(ep endpoint) bool { return !ep.Routed })
	// For a single bridge port, write the entries without reading them first. Reading would require a dump of the whole
	// FDB.
	unread := bridged && len(eps) == 1
	var stale []netip.Addr
	switch {
	case unread:
	case bridged || len(eps) > maxLookups:
		have, stale, err = ls.listEntries(c, want, bridged)
	default:
		for i := 0; i < len(eps) && err == nil; i++ {
			have[i], err = lookupEntries(c, want[i])
		}
	}
	if err != nil {
		return err
	}
	var errs []error
	for i, ep := range eps {
		if !ep.Routed && (ep.MAC == nil || want[i].link == 0) {
			continue // Wait until the guard has learned the MAC address and nodeLinks has created the bridge.
		}
		if ep.MAC == nil {
			want[i].mac = ls.learnMAC(c, ep, have[i].neighbour)
		}
		fixes, err := planEntries(c, have[i], want[i])
		if err != nil {
			errs = append(errs, fmt.Errorf("route of %s: %w", ep.HostIfname, err))
		}
		for _, f := range fixes {
			err := nlx.Sequence(f.requests...)
			if err == nil && !unread {
				ls.log.Info("endpoint restored", "interface", ep.HostIfname, "owner", ep.Owner, "what", f.what)
				ls.cfg.OnRepair(f.what, ep.HostIfname)
			}
			if ep.Routed {
				ls.node.gateway.refused(err)
			}
			// These errors mean that the link is going away or the entry was added concurrently. Another notification will follow.
			if ignoreErrno(err, unix.ENODEV, unix.ENETDOWN, unix.EEXIST) != nil {
				errs = append(errs, fmt.Errorf("%s of %s: %w", f.what, ep.HostIfname, err))
			}
		}
	}
	return errors.Join(append(errs, ls.node.bridge.deleteNeighbours(c, stale))...)
}

// learnMAC finds the MAC address of a routed endpoint that an earlier process has attached. It uses the permanent
// neighbour entry e if possible, and otherwise reads the container's interface.
func (ls *endpointLinks) learnMAC(c *nlx.Conn, ep endpoint, e *netlink.Neigh) net.HardwareAddr {
	var mac net.HardwareAddr
	if e != nil && e.State == unix.NUD_PERMANENT && validMAC(e.HardwareAddr) {
		mac = slices.Clone(e.HardwareAddr)
	} else {
		mac = guestMAC(c, ep)
	}
	ls.table.change(ep.HostIndex, func(ep *endpoint) {
		if ep.MAC == nil {
			ep.MAC = mac
		}
	})
	return mac
}

// lookupEntries looks up the route and the neighbour entry of one address.
func lookupEntries(c *nlx.Conn, want hostEntries) (have foundEntries, err error) {
	l, err := c.LookupRoute(nlx.Query{Dst: want.addr})
	if err != nil {
		return have, err
	}
	if l.Err == nil && l.Dst == single(want.addr) {
		have.route = &l.Route
	}
	have.neighbour, err = c.NeighGet(want.link, want.addr)
	return have, ignoreErrno(err, unix.ENOENT, unix.ENODEV)
}

// listEntries dumps the kernel's route, neighbour and FDB tables, and returns the existing entries for each element of
// want. The caller must set bridged if any endpoint is on the bridge.
//
// It also returns the stale addresses, which still have a neighbour entry on the bridge although their endpoint is
// gone. An address is never stale while the source filter allows it. This protects a concurrent Attach, which updates
// the filter before it adds the neighbour entry.
func (ls *endpointLinks) listEntries(c *nlx.Conn, want []hostEntries, bridged bool) (have []foundEntries, stale []netip.Addr, err error) {
	var routes []nlx.Route
	var fdb []netlink.Neigh
	neighbours, err := c.MarkedNeighbours()
	if err == nil && bridged {
		fdb, err = c.Neighbours(unix.AF_BRIDGE)
	}
	if err == nil && slices.ContainsFunc(want, func(w hostEntries) bool { return w.route.Dst.IsValid() }) {
		routes, err = c.Routes()
	}
	if err != nil {
		return nil, nil, err
	}
	byAddr, byIndex := make(map[netip.Addr]int, len(want)), make(map[int]int, len(want))
	for i, w := range want {
		byAddr[w.addr], byIndex[w.fdbPort] = i, i
	}
	have, bridge := make([]foundEntries, len(want)), ls.node.bridge.ifindex()
	for k, e := range neighbours {
		addr := nlx.IP(e.IP)
		oursOnBridge := e.LinkIndex == bridge && e.State == unix.NUD_PERMANENT && e.Protocol == protocol
		switch i, ok := byAddr[addr]; {
		case ok && e.LinkIndex == want[i].link:
			have[i].neighbour = &neighbours[k].Neigh
		case !ok && bridged && oursOnBridge && !ls.filters.guard.admits(addr):
			stale = append(stale, addr)
			ls.table.noteMAC(addr, e.HardwareAddr) // its endpoint may have ended while no agent ran
		}
	}
	for _, e := range fdb {
		if i, ok := byIndex[e.LinkIndex]; ok && want[i].isFDB(&e) {
			have[i].pinned = true
		}
	}
	for k, r := range routes {
		i, ok := byAddr[r.Dst.Addr()]
		if !ok || r.Dst.Bits() != 32 {
			continue
		}
		if have[i].route == nil || r.Metric < have[i].route.Metric {
			have[i].route = &routes[k]
		}
	}
	return have, stale, nil
}
