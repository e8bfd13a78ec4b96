package netsetup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
)

// syncIPv6Endpoints brings all endpoints to the prefix in force.
func (n *Network) syncIPv6Endpoints(ctx context.Context) error {
	links, err := n.scan(ctx)
	if err != nil {
		return err
	}
	c, err := n.conn()
	if err != nil {
		return err
	}
	defer n.release(c)
	return n.repairIPv6(c, links)
}

// repairIPv6 compares the IPv6 of the ports among links with the prefix in force, and changes what
// differs. With IPv6 off it sends no request. It goes on past a failure.
func (n *Network) repairIPv6(c *nlx.Conn, links []nlx.Link) error {
	paths := sync.OnceValues(func() (map[int]string, error) {
		var err error
		paths := maps.Collect(inhabitedNamespaces(c, &err))
		return paths, err
	})
	var errs []error
	for _, l := range links {
		p, ok := n.table.at(l.Index)
		if !ok || p.leaving || l.NetNsID == nlx.NoNSID {
			continue
		}
		if guest := (guestLink{l.NetNsID, l.ParentIndex}); p.guest != guest {
			n.table.change(l.Index, func(p *port) { p.guest = guest })
		}
		e := endpoint6{n: n, port: p, link: l, host: c}
		guestRight, hostRight, err := e.compare()
		if err == nil && !(guestRight && hostRight) {
			err = e.repair(paths)
		}
		if err == nil && e.awaitsAttach() {
			n.cfg.OnIPv6Endpoint(p.Owner)
		}
		// With these errors the link or its namespace goes.
		if ignoreErrno(err, unix.ENODEV, unix.EINVAL, unix.ENETDOWN) != nil {
			errs = append(errs, fmt.Errorf("IPv6 of %s: %w", l.Name, err))
		}
	}
	return errors.Join(errs...)
}

// awaitsAttach reports whether only an Attach can bring the endpoint to the prefix in force.
func (e *endpoint6) awaitsAttach() bool {
	_, reason := e.n.EndpointIPv6(e.Owner)
	p, _ := e.n.table.at(e.HostIndex)
	return reason == reasonNotAttached || p.ipv6.reason == reasonNotAttached
}

// compare reports whether each side is as the table says and as it should be. It needs no socket
// in the container.
func (e *endpoint6) compare() (guestRight, hostRight bool, err error) {
	prefix := e.n.endpointPrefix()
	switch want := prefix.Addr(e.Addr); {
	case e.ipv6.portsStale:
		return false, true, nil
	case !want.IsValid():
		return e.ipv6 == portIPv6{}, true, nil
	case e.ipv6.addr == want:
		if guestRight, err = e.host.HasAddrIn(e.link.NetNsID, e.link.ParentIndex, want); err != nil {
			return false, false, err
		}
		hostRight, err = e.hostEntriesRight(prefix)
		return guestRight && (e.NSID == NSID{} || e.obstacle() == ""), hostRight, err
	case e.ipv6.addr.IsValid():
		return false, true, nil
	}
	reason := e.obstacle()
	if reason == "" {
		guest, err := e.host.LinkIn(e.link.NetNsID, e.link.ParentIndex)
		if err != nil {
			return false, false, err
		}
		reason = guestObstacle(guest)
	}
	return reason == reasonNotAttached || reason != "" && reason == e.ipv6.reason, true, nil
}

func (e *endpoint6) hostEntriesRight(prefix ula.Prefix) (bool, error) {
	if e.MAC == nil || e.n.neighbourLink(e.port) == 0 {
		return true, nil // the guard learns its MAC address first, and syncNode makes the bridge
	}
	route, err := e.host.LookupRoute(nlx.Query{Dst: e.ipv6.addr})
	if err != nil {
		return false, err
	}
	neighbour, err := e.host.NeighGet(e.n.neighbourLink(e.port), e.ipv6.addr)
	right := e.n.hostRouteRight(e.port, prefix, route.Route) && neighbourRight(e.port, neighbour) && len(e.hostSysctls()) == 0
	return right, ignoreErrno(err, unix.ENOENT)
}

// repair compares once more, now that no Attach is at work, and changes what differs.
func (e *endpoint6) repair(paths func() (map[int]string, error)) error {
	n := e.n
	n.v6.endpoints.Lock()
	defer n.v6.endpoints.Unlock()
	var known, own bool
	var err error
	if e.port, known = n.table.at(e.link.Index); !known || e.leaving {
		return nil
	}
	if e.link, own, err = ownLink(e.host, e.HostIndex, e.Owner); !own {
		return err
	}
	guestRight, hostRight, err := e.compare()
	if err != nil || guestRight && hostRight {
		return err
	}
	if guestRight {
		if err = e.addHostEntries(n.endpointPrefix()); err == nil {
			n.repaired("endpoint route", e.HostIfname)
		}
		return err
	}
	now, err := e.syncFromHost(paths)
	if err != nil {
		return err
	}
	if now.addr.IsValid() && now == e.ipv6 && n.endpointPrefix().Prefix().Contains(now.addr) {
		n.repaired("container interface", e.HostIfname)
	}
	if now = n.applyIPv6(e.port, now); now != e.ipv6 {
		n.table.change(e.HostIndex, func(p *port) { p.ipv6 = now })
		n.cfg.OnIPv6Endpoint(e.Owner)
	}
	return nil
}

// syncFromHost is sync outside an Attach: it has to find the container's namespace first.
func (e *endpoint6) syncFromHost(paths func() (map[int]string, error)) (portIPv6, error) {
	if !e.ipv6.addr.IsValid() && !e.n.endpointPrefix().IsValid() {
		return portIPv6{}, nil
	}
	ns := e.openNamespace(e.nsPath)
	if ns == nil {
		byID, err := paths()
		if err != nil {
			return portIPv6{}, err
		}
		ns = e.openNamespace(byID[e.link.NetNsID])
	}
	if ns == nil { // it is dying, or only a mount keeps it and the caller's next Attach names that
		left := portIPv6{addr: e.ipv6.addr, reason: reasonNotAttached}
		if e.n.endpointPrefix().Prefix().Contains(left.addr) {
			left.addr = netip.Addr{} // compare has not found it
		}
		return left, nil
	}
	defer func() { _ = ns.Close() }() // it was only read
	var err error
	if e.guest, err = nlx.Dial(netns.NsHandle(ns.FD()), unix.NETLINK_ROUTE); err != nil {
		return portIPv6{}, err
	}
	defer e.guest.Close()
	return e.sync(), nil
}

// openNamespace opens a path through the gate. It returns nil unless the endpoint leads there.
func (e *endpoint6) openNamespace(path string) *Namespace {
	ns, err := e.n.gate.openPath(path)
	if err != nil {
		return nil
	}
	if id, err := e.host.GetNetNsIdByFd(ns.FD()); err != nil || id != e.link.NetNsID {
		_ = ns.Close() // it was only read
		return nil
	}
	return ns
}

// classifyIPv6 is classify for a notification about IPv6.
func (w *watch) classifyIPv6(typ uint16, body []byte) {
	prefix := loadOrZero(&w.n.v6.host).prefix
	if !prefix.IsValid() {
		return
	}
	holder := func(a netip.Addr) (port, bool) {
		v4, _ := prefix.IPv4(a)
		p, ok := w.n.table.holder(v4)
		return p, ok && p.ipv6.addr == a
	}
	var host bool
	switch typ {
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		host = nl.DeserializeIfAddrmsg(body).Scope != unix.RT_SCOPE_LINK
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		host = true
	case unix.RTM_NEWNETCONF:
		index, forwarding := nlx.ParseNetconf(body)
		host = forwarding && index == nlx.NetconfAll
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		r, ok := nlx.ParseRoute(body)
		host = ok && r.Default()
		if p, ok := holder(r.Dst.Addr()); ok && r.Dst.IsSingleIP() && (typ == unix.RTM_DELROUTE || !w.n.hostRouteRight(p, prefix, r)) {
			w.suspect(p)
		}
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		e, err := netlink.NeighDeserialize(body)
		if err != nil {
			return
		}
		if p, ok := holder(nlx.IP(e.IP)); ok && (typ == unix.RTM_DELNEIGH || !neighbourRight(p, e)) {
			w.suspect(p)
		}
	}
	if host {
		w.note(func(s *news) { s.ipv6 = true })
	}
}
