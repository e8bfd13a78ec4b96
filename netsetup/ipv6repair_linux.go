package netsetup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"sync"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// repairAllIPv6 updates all endpoints to the current IPv6 prefix.
func (ls *endpointLinks) repairAllIPv6(ctx context.Context) error {
	links, err := ls.scan(ctx)
	if err != nil {
		return err
	}
	return ls.withConn(func(c *nlx.Conn) error { return ls.repairIPv6(c, links) })
}

// repairIPv6 checks the endpoint behind each given link, and makes its IPv6 setup match the current prefix. It
// continues after an error. It sends no netlink request while IPv6 is off.
func (ls *endpointLinks) repairIPv6(c *nlx.Conn, links []nlx.Link) error {
	paths := sync.OnceValues(func() (map[int]string, error) {
		var err error
		paths := maps.Collect(c.InhabitedNamespaces(&err))
		return paths, err
	})
	var errs []error
	for _, l := range links {
		ep, ok := ls.table.at(l.Index)
		if !ok || ep.leaving || l.NetNsID == nlx.NoNSID {
			continue
		}
		if guest := (guestLink{l.NetNsID, l.ParentIndex}); ep.guest != guest {
			ls.table.change(l.Index, func(ep *endpoint) { ep.guest = guest })
		}
		e := endpoint6{links: ls, endpoint: ep, link: l, host: c}
		guestRight, hostRight, err := e.compare()
		if err == nil && !(guestRight && hostRight) {
			err = e.repair(paths)
		}
		if err == nil && e.awaitsAttach() {
			ls.cfg.OnIPv6Endpoint(ep.Owner)
		}
		// These errors mean that the link or its namespace is being deleted.
		if ignoreErrno(err, unix.ENODEV, unix.EINVAL, unix.ENETDOWN) != nil {
			errs = append(errs, fmt.Errorf("IPv6 of %s: %w", l.Name, err))
		}
	}
	return errors.Join(errs...)
}

// awaitsAttach reports whether the endpoint needs another Attach before it can use the current IPv6 prefix.
func (e *endpoint6) awaitsAttach() bool {
	_, reason := e.links.ipv6Of(e.Owner)
	ep, _ := e.links.table.at(e.HostIndex)
	return reason == reasonNotAttached || ep.ipv6.reason == reasonNotAttached
}

// compare checks the endpoint's IPv6 setup, and reports for each end of the veth pair whether it is correct. The
// container's end also counts as incorrect if the state recorded in e.ipv6 is outdated.
//
// All queries use the host's netlink socket, so the caller need not open e.guest.
func (e *endpoint6) compare() (guestRight, hostRight bool, err error) {
	switch want := e.links.v6.endpointPrefix().Addr(e.Addr); {
	case e.ipv6.portsStale:
		return false, true, nil
	case !want.IsValid():
		return e.ipv6 == endpointIPv6{}, true, nil
	case e.ipv6.addr == want:
		if guestRight, err = e.host.HasAddrIn(e.link.NetNsID, e.link.ParentIndex, want); err != nil {
			return false, false, err
		}
		hostRight, err = e.hostEntriesRight()
		return guestRight && (e.NSID == NSID{} || e.obstacle().reason == ""), hostRight, err
	case e.ipv6.addr.IsValid():
		return false, true, nil
	}
	reason := e.obstacle().reason
	if reason == "" {
		guest, err := e.host.LinkIn(e.link.NetNsID, e.link.ParentIndex)
		if err != nil {
			return false, false, err
		}
		reason = guestObstacle(guest).reason
	}
	return reason == reasonNotAttached || reason != "" && reason == e.ipv6.reason, true, nil
}

func (e *endpoint6) hostEntriesRight() (bool, error) {
	want := e.links.wantIPv6(e.endpoint).host
	if want.mac == nil || want.link == 0 {
		return true, nil // Wait until the guard has learned the MAC address and nodeLinks has created the bridge.
	}
	have, err := lookupEntries(e.host, want)
	hasRoute := have.route != nil && want.isRoute(*have.route)
	return hasRoute && want.isNeighbour(have.neighbour) && len(e.hostSysctls()) == 0, err
}

// repair corrects the endpoint's IPv6 setup. It blocks concurrent Attach calls while it runs. It first checks whether
// the setup is still wrong, because the caller found the problem without holding the lock.
func (e *endpoint6) repair(paths func() (map[int]string, error)) error {
	e.links.v6.endpoints.Lock()
	defer e.links.v6.endpoints.Unlock()
	var known, own bool
	var err error
	e.endpoint, known = e.links.table.at(e.link.Index)
	if !known || e.leaving {
		return nil
	}
	e.link, own, err = ownLink(e.host, e.HostIndex, e.Owner)
	if !own {
		return err
	}
	e.endpoint.guest = guestLink{e.link.NetNsID, e.link.ParentIndex}
	guestRight, hostRight, err := e.compare()
	if err != nil || guestRight && hostRight {
		return err
	}
	if guestRight {
		if err = e.addHostEntries(e.links.wantIPv6(e.endpoint).host); err == nil {
			e.links.repaired("endpoint route", e.HostIfname)
		}
		return err
	}
	now, err := e.syncFromHost(paths)
	if err != nil {
		return err
	}
	if now.addr.IsValid() && now == e.ipv6 && e.links.v6.endpointPrefix().Prefix().Contains(now.addr) {
		e.links.repaired("container interface", e.HostIfname)
	}
	now = e.links.applyIPv6(e.endpoint, now)
	if now != e.ipv6 {
		e.links.table.change(e.HostIndex, func(ep *endpoint) { ep.ipv6 = now })
		e.links.cfg.OnIPv6Endpoint(e.Owner)
	}
	return nil
}

// syncFromHost opens the container's network namespace and calls sync. It is used outside Attach.
func (e *endpoint6) syncFromHost(paths func() (map[int]string, error)) (endpointIPv6, error) {
	if !e.ipv6.addr.IsValid() && !e.links.v6.endpointPrefix().IsValid() {
		return endpointIPv6{}, nil
	}
	ns := e.links.openGuest(e.host, e.link, e.nsPath)
	if ns == nil {
		byID, err := paths()
		if err != nil {
			return endpointIPv6{}, err
		}
		ns = e.links.openGuest(e.host, e.link, byID[e.link.NetNsID])
	}
	if ns == nil { // The namespace is being deleted, or has no process. The next Attach supplies its path.
		left := endpointIPv6{addr: e.ipv6.addr, ipv6Obstacle: ipv6Obstacle{reason: reasonNotAttached}}
		if e.links.v6.endpointPrefix().Prefix().Contains(left.addr) {
			left.addr = netip.Addr{} // compare has found that the container lacks this address.
		}
		return left, nil
	}
	defer func() { _ = ns.Close() }() // it was only read
	var err error
	if e.guest, err = nlx.Dial(netns.NsHandle(ns.FD()), unix.NETLINK_ROUTE); err != nil {
		return endpointIPv6{}, err
	}
	defer e.guest.Close()
	return e.sync(), nil
}
