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

// askEach is the number of ports up to which each is asked for; of more, everything
// is listed.
const askEach = 64

// entry is what the host has for a port besides its link.
type entry struct {
	route     *nlx.Route // the one in use for its address alone
	neighbour *netlink.Neigh
}

// entryFix is one thing that is wrong with it, and what to send.
type entryFix struct {
	what     string // "endpoint route" or "neighbour"
	requests []nlx.Request
}

// entries makes route and neighbour entry of each port what they must be. It goes
// on past a failure, and leaves a route of somebody else alone.
func (r *routed) entries(c *nlx.Conn, ports []port) error {
	if len(ports) == 0 {
		return nil
	}
	look := askEntries
	if len(ports) > askEach {
		look = listEntries
	}
	have, err := look(c, ports)
	if err != nil {
		return err
	}
	var errs []error
	for i, p := range ports {
		if p.MAC == nil {
			p.MAC = r.learn(c, p, have[i])
		}
		fixes, err := planEntry(c, p, have[i])
		errs = append(errs, err)
		for _, f := range fixes {
			switch err := nlx.Sequence(f.requests...); {
			case err == nil:
				r.n.log.Info("endpoint restored", "interface", p.HostIfname, "owner", p.Owner, "what", f.what)
				r.n.cfg.OnRepair(f.what, p.HostIfname)
			case errors.Is(err, unix.ENODEV), errors.Is(err, unix.ENETDOWN), errors.Is(err, unix.EEXIST):
				// The link goes, or somebody was faster: another notification tells.
			case errors.Is(err, unix.EINVAL):
				r.known.Store(false) // the host has lost the gateway's address
				fallthrough
			default:
				errs = append(errs, fmt.Errorf("%s of %s: %w", f.what, p.HostIfname, err))
			}
		}
	}
	return errors.Join(errs...)
}

// learn finds the hardware address of an endpoint that an earlier process attached:
// the entry that it made says it, or else the container's end does.
func (r *routed) learn(c *nlx.Conn, p port, have entry) net.HardwareAddr {
	var mac net.HardwareAddr
	if e := have.neighbour; e != nil && e.State == unix.NUD_PERMANENT && validMAC(e.HardwareAddr) {
		mac = slices.Clone(e.HardwareAddr)
	} else {
		mac = r.n.guestMAC(c, p)
	}
	r.n.table.change(p.HostIndex, func(p *port) {
		if p.MAC == nil {
			p.MAC = mac
		}
	})
	return mac
}

// planEntry compares what the host has for a port with what it must have. It sends nothing.
func planEntry(c *nlx.Conn, p port, have entry) (fixes []entryFix, err error) {
	if have.neighbour == nil || !neighbourRight(p, have.neighbour) {
		fixes = append(fixes, entryFix{"neighbour", []nlx.Request{setNeighbour(c, p.HostIndex, p.Addr, p.MAC)}})
	}
	route := []nlx.Request{addRoute(c, hostRoute(p.HostIndex, p.Addr, RoutedGateway), nil)}
	switch has := have.route; {
	case has == nil:
	case routeRight(p, *has):
		return fixes, nil
	case has.Protocol != protocol:
		return fixes, fmt.Errorf("route of %s: %w: %s", p.HostIfname, ErrHostRoute, p.Addr)
	default:
		route = append([]nlx.Request{deleteRoute(c, has.Netlink())}, route...)
	}
	return append(fixes, entryFix{"endpoint route", route}), nil
}

// askEntries looks up the route and the neighbour entry of each port.
func askEntries(c *nlx.Conn, ports []port) ([]entry, error) {
	out := make([]entry, len(ports))
	for i, p := range ports {
		l, err := c.LookupRoute(nlx.Query{Dst: p.Addr})
		if err != nil {
			return nil, err
		}
		if l.Err == nil && l.Dst == netip.PrefixFrom(p.Addr, 32) {
			out[i].route = &l.Route
		}
		if out[i].neighbour, err = c.NeighGet(p.HostIndex, p.Addr); ignoreErrno(err, unix.ENOENT, unix.ENODEV) != nil {
			return nil, err
		}
	}
	return out, nil
}

// listEntries lists all routes and neighbours of the host.
func listEntries(c *nlx.Conn, ports []port) ([]entry, error) {
	routes, err := c.Routes()
	if err != nil {
		return nil, err
	}
	neighbours, err := c.Neighbours(unix.AF_INET)
	if err != nil {
		return nil, err
	}
	byAddr := make(map[netip.Addr]int, len(ports))
	for i, p := range ports {
		byAddr[p.Addr] = i
	}
	out := make([]entry, len(ports))
	for k := range routes {
		r := &routes[k]
		if i, ok := byAddr[r.Dst.Addr()]; ok && r.Dst.Bits() == 32 && (out[i].route == nil || r.Metric < out[i].route.Metric) {
			out[i].route = r
		}
	}
	for k := range neighbours {
		e := &neighbours[k]
		if i, ok := byAddr[nlx.IP(e.IP)]; ok && e.LinkIndex == ports[i].HostIndex {
			out[i].neighbour = e
		}
	}
	return out, nil
}
