package netsetup

import (
	"context"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// maxQuickAudits is the maximum number of quick audits between two full audits. Only a full audit finds changes that
// cause no netlink notification, such as a change of accept_redirects.
const maxQuickAudits = 5

// periodicAudit runs a quick audit if no relevant notification has arrived and no retry is pending. Otherwise it runs a
// full audit, which also lists links, addresses, routes, rules and neighbours.
func (w *watcher) periodicAudit(ctx context.Context) error {
	fullAuditDue := w.needsAudit.Load() || w.quickAudits >= maxQuickAudits || w.n.needsFullAudit()
	if fullAuditDue || !w.n.links.quickAudit() {
		return w.audit(ctx)
	}
	w.quickAudits++
	return nil
}

// concernsAudit reports whether a notification is about something that a full audit reads.
func (w *watcher) concernsAudit(typ uint16, body []byte) bool {
	switch typ {
	case unix.RTM_NEWQDISC, unix.RTM_NEWTFILTER: // each full audit writes loopbackFilter again
		return false
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH: // learned entries change with the traffic
		e, err := netlink.NeighDeserialize(body)
		if err != nil {
			return true
		}
		if e.Family == unix.AF_BRIDGE {
			_, ours := w.n.table.at(e.LinkIndex)
			return ours
		}
		return e.State&unix.NUD_PERMANENT != 0
	}
	return true
}

// needsFullAudit reports whether a quick audit would be insufficient. That is the case after a failure, because only a
// full audit retries failed operations. It is also the case on a host with source-based routing, because only a full
// audit checks the sysctls that such routing needs.
func (n *Network) needsFullAudit() bool {
	ipv6 := n.v6.current()
	ipv6Failed := ipv6.Reason != "" && !ipv6.Disabled
	isolationPending := n.filters.isolation.Load().err != nil || n.filters.outdated()
	if ipv6Failed || isolationPending || n.fast.incomplete() || n.PortForwards().Err != nil {
		return true
	}
	n.syncMu.Lock()
	defer n.syncMu.Unlock()
	f := &n.forwarding.state
	policyRoutingFailed := f.warned != "" || f.warned6 != ""
	iptablesFailed := slices.ContainsFunc(n.iptables.backends, func(b *backend) bool { return b.failure != "" })
	return policyRoutingFailed || iptablesFailed || len(f.sourceRoutes) > 0
}

// quickAudit reports whether the containers' IPv6 addresses are still correct. They must be polled, because the kernel
// sends notifications about them only inside each container's namespace.
//
// On an error, quickAudit returns false and leaves it to the full audit to report the error.
func (ls *endpointLinks) quickAudit() bool {
	c, err := ls.conn()
	if err != nil {
		return false
	}
	defer ls.release(c)
	prefix := ls.v6.endpointPrefix()
	for _, ep := range ls.table.all() {
		needsHardening := ls.hasIPv6 && !ep.hardened
		if ep.leaving || ls.table.locked(ep.Owner) || needsHardening {
			return false
		}
		if !prefix.IsValid() && ep.ipv6 == (endpointIPv6{}) {
			continue
		}
		e := endpoint6{links: ls, endpoint: ep, host: c}
		e.link.NetNsID, e.link.ParentIndex = ep.guest.nsid, ep.guest.index
		if ep.guest == (guestLink{}) || !e.guestInSync() || e.awaitsAttach() {
			return false
		}
	}
	return true
}

// guestInSync reports whether the IPv6 setup inside the container needs no repair. Unlike compare, it does not check
// the host's end of the link.
func (e *endpoint6) guestInSync() bool {
	if want := e.links.v6.endpointPrefix().Addr(e.Addr); want.IsValid() && e.ipv6.addr == want && !e.ipv6.portsStale {
		has, err := e.host.HasAddrIn(e.link.NetNsID, e.link.ParentIndex, want)
		return has && err == nil
	}
	right, _, err := e.compare() // In the remaining cases, compare does not read the host's end.
	return right && err == nil
}
