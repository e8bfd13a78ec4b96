package netsetup

import (
	"bytes"
	"math"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
	"stellar.io/stellar/internal/linux/uplinks"
)

// classify records which objects need a check after a netlink notification. It runs on the reader's goroutine and makes
// no system call.
func (w *watcher) classify(typ uint16, body []byte) {
	if w.concernsAudit(typ, body) {
		w.needsAudit.Store(true)
	}
	if len(body) > 0 && body[0] == unix.AF_INET6 { // each header begins with the family
		w.classifyIPv6(typ, body)
		return
	}
	if w.uplinksChanged(typ, body) {
		w.record(func(s *changes) { s.uplinks = true })
	}
	switch typ {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		w.link(typ, body)
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		w.route(typ == unix.RTM_DELROUTE, body)
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		w.neighbour(typ == unix.RTM_DELNEIGH, body)
	case unix.RTM_DELADDR: // lo has the gateway address
		if index := int(nl.DeserializeIfAddrmsg(body).Index); index == loIndex || index == w.n.node.bridge.ifindex() {
			w.scheduleNodeSync()
		}
	case unix.RTM_NEWNETCONF:
		index, _ := nlx.ParseNetconf(body)
		w.suspectLink(index)
	case unix.RTM_DELQDISC, unix.RTM_DELTFILTER: // loopbackFilter may be gone, too
		index := int(nl.DeserializeTcMsg(body).Ifindex)
		w.suspectLink(index)
		w.tcChanged(index)
		if w.n.forwarding.mayHaveLocalnetFilter(index) {
			w.record(func(s *changes) { s.uplinks = true })
		}
	case unix.RTM_NEWQDISC:
		if msg := nl.DeserializeTcMsg(body); msg.Handle != 0 && msg.Parent != netlink.HANDLE_CLSACT {
			w.tcChanged(int(msg.Ifindex))
		}
	case unix.RTM_NEWTFILTER: // each attach adds Stellar's own filters
		msg := nl.DeserializeTcMsg(body)
		if priority, _ := netlink.MajorMinor(msg.Info); priority != tcfilter.Priority && priority != tcfilter.FastPathPriority {
			w.tcChanged(int(msg.Ifindex))
		}
	}
}

// tcChanged handles a change to a link's qdiscs or tc filters. If the fast path depends on that link, tcChanged
// schedules a sync of the fast path.
func (w *watcher) tcChanged(index int) {
	if !w.n.cfg.FastPath {
		return
	}
	ep, ok := w.n.table.at(index)
	own := ok && !ep.leaving || index == w.n.node.bridge.ifindex()
	if own || w.n.fast.concerns(index) || w.n.docker.state.Load().hasLink(index) {
		w.record(func(s *changes) { s.fast = true })
	}
}

// scheduleNodeSync schedules a check and repair of the node's bridge and gateway.
func (w *watcher) scheduleNodeSync() { w.record(func(s *changes) { s.node = true }) }

// suspectLink schedules a check of a link if it belongs to an endpoint.
func (w *watcher) suspectLink(index int) {
	if ep, ok := w.n.table.at(index); ok {
		w.suspect(ep)
	}
}

func (w *watcher) link(typ uint16, body []byte) {
	l, err := nlx.ParseLink(body)
	if err != nil {
		return
	}
	if w.n.fast.concerns(l.Index) { // its MTU may have changed
		w.record(func(s *changes) { s.fast = true })
	}
	if typ == unix.RTM_NEWLINK && w.awaitsLink(l.Index) && w.mayBeUplink(l, nl.DeserializeIfInfomsg(body)) {
		w.record(func(s *changes) { s.uplinks = true })
	}
	if w.n.foreign.concerns(l) {
		w.record(func(s *changes) { s.foreign = true })
	}
	if w.n.docker.concerns(l) {
		w.record(func(s *changes) { s.docker = true })
	}
	if typ == unix.RTM_DELLINK && isBridge(l) && hasDockerName(l.Name) { // The agent may have to create its network again.
		w.n.docker.changed.Store(true)
		w.record(func(s *changes) { s.docker = true })
	}
	ep, ok := w.n.table.at(l.Index)
	switch {
	case nl.DeserializeIfInfomsg(body).Family == unix.AF_BRIDGE:
		// This message describes a bridge port, so RTM_DELLINK only means that the link has left the bridge.
		if ok && (typ == unix.RTM_DELLINK || l.Port != w.n.links.want(ep).link.port) {
			w.suspect(ep)
		}
	case l.Index == w.n.node.bridge.ifindex():
		if typ == unix.RTM_DELLINK || !w.n.node.bridge.right(l, w.n.MTU()) {
			w.scheduleNodeSync()
		}
	case typ == unix.RTM_DELLINK:
		// Immediately wake the callers that wait for this link's deletion.
		w.forget(l.Index)
		ep, ok = w.n.table.drop(l.Index)
		if ok {
			w.record(func(s *changes) { s.gone = append(s.gone, l.Index) })
		}
		if ok && !ep.leaving && !w.n.table.locked(ep.Owner) {
			w.n.log.Info("endpoint link disappeared", "owner", ep.Owner, "interface", ep.HostIfname)
			w.n.cfg.OnLost(ep.Endpoint)
		}
	case w.joinedBridge(l):
		w.record(func(s *changes) { s.uplinks = true })
	case ok:
		carrierFlapped := l.Running() && l.CarrierDowns != ep.downs
		if !ep.hardened || carrierFlapped || len(planLink(nil, l, w.n.links.want(ep).link)) > 0 {
			w.suspect(ep)
		}
	}
}

func (w *watcher) route(deleted bool, body []byte) {
	r, ok := nlx.ParseRoute(body)
	if !ok {
		return
	}
	if deleted && r.Dst == w.n.filters.networks.Load().of(r.Dst.Addr()).Subnet { // the bridge's route, or a subnet's unreachable route
		w.scheduleNodeSync()
	}
	oursOnLoopback := r.Protocol == protocol && r.Index == loIndex && r.Type == unix.RTN_UNICAST
	if deleted && oursOnLoopback { // see syncLeaseRoutes
		w.record(func(s *changes) { s.docker = true })
	}
	ep, want, ok := w.entriesFor(r.Dst.Addr())
	isEndpointRoute := ok && r.Dst.IsSingleIP()
	if isEndpointRoute && (deleted || !want.isRoute(r)) {
		w.suspect(ep)
	}
}

// entriesFor looks up an endpoint by its IPv4 or IPv6 address. It also returns the entries that the host should have
// for that address.
func (w *watcher) entriesFor(a netip.Addr) (ep endpoint, want hostEntries, ok bool) {
	ep, ok = w.n.table.byAddress(unmapped(w.n.v6.rulesPrefix(), a))
	if ok && a.Is4() {
		return ep, w.n.links.wantIPv4(ep).host, true
	}
	if ok && a == ep.ipv6.addr {
		return ep, w.n.links.wantIPv6(ep).host, true
	}
	return ep, want, false
}

// neighbour handles a notification about an FDB or neighbour entry. It schedules a repair if an endpoint's entry was
// changed or deleted. Even permanent entries can disappear, because the kernel flushes them when the bridge loses its
// address or goes down.
func (w *watcher) neighbour(deleted bool, body []byte) {
	e, err := netlink.NeighDeserialize(body)
	if err != nil {
		return
	}
	if e.Family == unix.AF_BRIDGE {
		w.fdb(deleted, e)
		return
	}
	if w.n.forwarding.ports.nextHopMACChanged(e) {
		w.record(func(s *changes) { s.uplinks = true })
	}
	ep, want, ok := w.entriesFor(nlx.IP(e.IP))
	isEndpointEntry := ok && e.LinkIndex == want.link
	if isEndpointEntry && (deleted || !want.isNeighbour(e)) {
		w.suspect(ep)
	}
}

// fdb handles a notification about an FDB entry. When an entry moves, the kernel reports only its addition to the new port.
func (w *watcher) fdb(deleted bool, e *netlink.Neigh) {
	ep, ok := w.n.table.at(e.LinkIndex)
	switch {
	case ok && bytes.Equal(e.HardwareAddr, ep.MAC):
		if deleted || !w.n.links.wantIPv4(ep).host.isFDB(e) {
			w.suspect(ep)
		}
	case !deleted && e.MasterIndex == w.n.node.bridge.ifindex():
		if from, ok := w.n.table.bridgePort(e.HardwareAddr); ok {
			w.suspect(from)
		}
	}
}

// uplinksChanged reports whether a notification may change the uplinks or their routing.
func (w *watcher) uplinksChanged(typ uint16, body []byte) bool {
	isUplink := func(index int) bool {
		h := w.n.forwarding.observed.Load()
		return h != nil && hasLink(h.uplinks, index)
	}
	switch typ {
	case unix.RTM_NEWADDR, unix.RTM_DELADDR, unix.RTM_NEWRULE, unix.RTM_DELRULE:
		return true
	case unix.RTM_NEWNETCONF: // also sent when an interface is created or renamed
		index, forwarding := nlx.ParseNetconf(body)
		_, ours := w.n.table.at(index)
		return forwarding && !ours && !w.awaitsLink(index)
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		r, ok := nlx.ParseRoute(body)
		if msg := nl.DeserializeRtMsg(body); !ok && msg.Protocol == protocol && msg.Dst_len == 0 {
			return typ == unix.RTM_DELROUTE // a reply route of forwarded ports
		}
		if !ok {
			return false
		}
		spec := w.n.PortForwards().Spec
		if admitsOutside := len(spec.Targets) > 0 || spec.Exit.Gateway.IsValid(); admitsOutside && r.Protocol != protocol {
			return true // the LAN may have changed
		}
		newOnLinkRoute := typ == unix.RTM_NEWROUTE && r.Protocol != protocol && r.Scope == unix.RT_SCOPE_LINK
		return r.Default() || newOnLinkRoute && !isUplink(r.Index)
	}
	return false
}

// awaitsLink reports whether index is a new interface that can be ignored until its RTM_NEWLINK arrives.
//
// The kernel announces a new interface with RTM_NEWNETCONF first. That message does not distinguish a veth from an
// uplink, so reacting to it would rescan the host's interfaces for every new container.
//
// With IPv6 on, the result is always false. Any new interface may then inherit forwarding, so even a veth requires a
// rescan.
func (w *watcher) awaitsLink(index int) bool {
	h := w.n.forwarding.observed.Load()
	isInterface := index > 0                                                              // other indexes mean "all" and "default"
	unknown := h != nil && !hasLink(h.Links, index) && index != w.n.node.bridge.ifindex() // the reading omits Stellar's links
	return isInterface && unknown && w.n.v6.host.Load() == nil
}

// mayBeUplink reports whether a new link could be an uplink, in which case the host's state must be reread immediately.
// It ignores the link's addresses and routes, because they trigger separate notifications.
func (w *watcher) mayBeUplink(l nlx.Link, msg *nl.IfInfomsg) bool {
	created := msg.Change == math.MaxUint32
	return created && l.Kind != "veth" || slices.Contains(w.n.cfg.Uplinks, l.Name)
}

// joinedBridge reports whether a link has joined a bridge that may thereby become an uplink.
func (w *watcher) joinedBridge(l nlx.Link) bool {
	h := w.n.forwarding.observed.Load()
	isNonGuestPort := l.MasterIndex != 0 && !uplinks.GuestKind(l)
	return isNonGuestPort && h != nil && !hasLink(h.uplinks, l.MasterIndex)
}

// classifyIPv6 is classify for a notification about IPv6.
func (w *watcher) classifyIPv6(typ uint16, body []byte) {
	if w.n.v6.host.Load() == nil {
		return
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
		w.route(typ == unix.RTM_DELROUTE, body)
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		w.neighbour(typ == unix.RTM_DELNEIGH, body)
	}
	if host {
		w.record(func(s *changes) { s.ipv6 = true })
	}
}
