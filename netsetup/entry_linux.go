package netsetup

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// askEach is the number of routed ports up to which their entries are looked up one by one; for
// more, the host's tables are listed.
const askEach = 64

// entries are what the host has for a port besides its link.
type entries struct {
	neighbour *netlink.Neigh // on the port's own link, or on the bridge
	route     *nlx.Route     // of a routed port: the one in use for its address alone
	fdb       bool           // of a bridge's port: the bridge has pinned its MAC address
}

// repairEntries reads the entries of ports, compares and repairs them. It goes on past a failure.
func (ls *endpointLinks) repairEntries(c *nlx.Conn, eps []endpoint) error {
	bridged := slices.ContainsFunc(eps, func(ep endpoint) bool { return !ep.Routed })
	// An FDB cannot be read without a dump, so the entries of a single port are just written.
	unread := bridged && len(eps) == 1
	var have []entries
	var stale []netip.Addr
	var err error
	switch {
	case unread:
		have = make([]entries, 1)
	case bridged || len(eps) > askEach:
		have, stale, err = ls.listEntries(c, eps, bridged)
	default:
		have, err = askEntries(c, eps)
	}
	if err != nil {
		return err
	}
	var errs []error
	for i, ep := range eps {
		if !ep.Routed && (ep.MAC == nil || ls.node.bridge.ifindex() == 0) {
			continue // the guard learns its MAC address first, and syncNode makes the bridge
		}
		if ep.MAC == nil {
			ep.MAC = ls.learnMAC(c, ep, have[i].neighbour)
		}
		fixes, err := ls.datapath(ep.Routed).planEntries(c, ep, have[i])
		errs = append(errs, err)
		for _, f := range fixes {
			err := nlx.Sequence(f.requests...)
			if err == nil && !unread {
				ls.log.Info("endpoint restored", "interface", ep.HostIfname, "owner", ep.Owner, "what", f.what)
				ls.cfg.OnRepair(f.what, ep.HostIfname)
			}
			if ep.Routed {
				ls.node.gateway.refused(err)
			}
			// With these errors the link goes, or somebody was faster: another notification tells.
			if ignoreErrno(err, unix.ENODEV, unix.ENETDOWN, unix.EEXIST) != nil {
				errs = append(errs, fmt.Errorf("%s of %s: %w", f.what, ep.HostIfname, err))
			}
		}
	}
	return errors.Join(append(errs, ls.node.bridge.deleteNeighbours(c, stale))...)
}

// learnMAC finds the MAC address of a routed endpoint that an earlier process attached, in the
// neighbour entry that it made or else at the container's end.
func (ls *endpointLinks) learnMAC(c *nlx.Conn, ep endpoint, e *netlink.Neigh) net.HardwareAddr {
	var mac net.HardwareAddr
	if neighbourRight(ep, e) && validMAC(e.HardwareAddr) {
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

// neighbourRight reports whether e, which may be nil, is the neighbour entry that a port needs.
func neighbourRight(ep endpoint, e *netlink.Neigh) bool {
	return e != nil && e.State == unix.NUD_PERMANENT && (ep.MAC == nil || bytes.Equal(e.HardwareAddr, ep.MAC))
}

// fdbRight reports whether e pins a port's MAC address to that port of the bridge.
func fdbRight(ep endpoint, bridge int, e *netlink.Neigh) bool {
	pinned := e.MasterIndex == bridge && e.State == unix.NUD_NOARP && e.Flags&netlink.NTF_STICKY != 0
	return pinned && e.LinkIndex == ep.HostIndex && bytes.Equal(e.HardwareAddr, ep.MAC)
}

// neighbourLink returns the index of the link that has a port's neighbour entry.
func (ls *endpointLinks) neighbourLink(ep endpoint) int {
	if ep.Routed {
		return ep.HostIndex
	}
	return ls.node.bridge.ifindex()
}

// askEntries looks up the route and the neighbour entry of each port.
func askEntries(c *nlx.Conn, eps []endpoint) ([]entries, error) {
	out := make([]entries, len(eps))
	for i, ep := range eps {
		l, err := c.LookupRoute(nlx.Query{Dst: ep.Addr})
		if err != nil {
			return nil, err
		}
		if l.Err == nil && l.Dst == netip.PrefixFrom(ep.Addr, 32) {
			out[i].route = &l.Route
		}
		if out[i].neighbour, err = c.NeighGet(ep.HostIndex, ep.Addr); ignoreErrno(err, unix.ENOENT, unix.ENODEV) != nil {
			return nil, err
		}
	}
	return out, nil
}

// listEntries dumps the tables in which ports have entries; bridged: one is a port of the bridge.
// stale are the bridge's neighbours that we made for endpoints that are gone: an Attach is
// admitted before it makes its own.
func (ls *endpointLinks) listEntries(c *nlx.Conn, eps []endpoint, bridged bool) (have []entries, stale []netip.Addr, err error) {
	var routes []nlx.Route
	var fdb []netlink.Neigh
	neighbours, err := c.MarkedNeighbours()
	if err == nil && bridged {
		fdb, err = c.Neighbours(unix.AF_BRIDGE)
	}
	if err == nil && slices.ContainsFunc(eps, func(ep endpoint) bool { return ep.Routed }) {
		routes, err = c.Routes()
	}
	if err != nil {
		return nil, nil, err
	}
	byAddr, byIndex := make(map[netip.Addr]int, len(eps)), make(map[int]int, len(eps))
	for i, ep := range eps {
		byAddr[ep.Addr], byIndex[ep.HostIndex] = i, i
	}
	have, bridge := make([]entries, len(eps)), ls.node.bridge.ifindex()
	for k, e := range neighbours {
		addr := nlx.IP(e.IP)
		switch i, ok := byAddr[addr]; {
		case ok && e.LinkIndex == ls.neighbourLink(eps[i]):
			have[i].neighbour = &neighbours[k].Neigh
		case !ok && bridged && e.LinkIndex == bridge && e.State == unix.NUD_PERMANENT && e.Protocol == protocol && !ls.filters.guard.admits(addr):
			stale = append(stale, addr)
		}
	}
	for _, e := range fdb {
		if i, ok := byIndex[e.LinkIndex]; ok && fdbRight(eps[i], bridge, &e) {
			have[i].fdb = true
		}
	}
	for k, r := range routes {
		if i, ok := byAddr[r.Dst.Addr()]; ok && r.Dst.Bits() == 32 && (have[i].route == nil || r.Metric < have[i].route.Metric) {
			have[i].route = &routes[k]
		}
	}
	return have, stale, nil
}
