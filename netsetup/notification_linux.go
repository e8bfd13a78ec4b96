package netsetup

import (
	"bytes"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// classify notes what a netlink notification makes suspect. It runs on the reader's goroutine and
// makes no system call.
func (w *watch) classify(typ uint16, body []byte) {
	if w.concernsAudit(typ, body) {
		w.disturbed.Store(true)
	}
	if len(body) > 0 && body[0] == unix.AF_INET6 { // each header begins with the family
		w.classifyIPv6(typ, body)
		return
	}
	if w.uplinksChanged(typ, body) {
		w.note(func(s *news) { s.uplinks = true })
	}
	switch typ {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		w.link(typ, body)
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		w.route(typ == unix.RTM_DELROUTE, body)
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		w.neighbour(typ == unix.RTM_DELNEIGH, body)
	case unix.RTM_DELADDR: // lo has the gateway address
		if index := int(nl.DeserializeIfAddrmsg(body).Index); index == loIndex || index == w.n.bridge.ifindex() {
			w.suspectNode()
		}
	case unix.RTM_NEWNETCONF:
		index, _ := nlx.ParseNetconf(body)
		w.suspectLink(index)
	case unix.RTM_DELQDISC, unix.RTM_DELTFILTER: // loopbackFilter may be gone, too
		w.suspectLink(int(nl.DeserializeTcMsg(body).Ifindex))
	}
}

// suspectNode has syncNode called.
func (w *watch) suspectNode() { w.note(func(s *news) { s.shared = true }) }

// suspectLink has a link inspected if it is a host end.
func (w *watch) suspectLink(index int) {
	if p, ok := w.n.table.at(index); ok {
		w.suspect(p)
	}
}

func (w *watch) link(typ uint16, body []byte) {
	l, err := nlx.ParseLink(body)
	if err != nil {
		return
	}
	p, ok := w.n.table.at(l.Index)
	switch {
	case nl.DeserializeIfInfomsg(body).Family == unix.AF_BRIDGE:
		// About the port of a bridge, not the link: "deleted" means taken out of it.
		if ok && (typ == unix.RTM_DELLINK || l.Port != w.n.datapath(p.Routed).want(p).port) {
			w.suspect(p)
		}
	case l.Index == w.n.bridge.ifindex():
		if typ == unix.RTM_DELLINK || !w.n.bridge.right(l) {
			w.suspectNode()
		}
	case typ == unix.RTM_DELLINK:
		// Who waits for the end of this link is woken here, without delay.
		w.forget(l.Index)
		p, ok = w.n.table.drop(l.Index)
		if ok {
			w.note(func(s *news) { s.gone = append(s.gone, l.Index) })
		}
		if ok && !p.leaving && !w.n.table.held(p.Owner) {
			w.n.log.Info("endpoint link disappeared", "owner", p.Owner, "interface", p.HostIfname)
			w.n.cfg.OnLost(p.Endpoint)
		}
	case w.joinedBridge(l):
		w.note(func(s *news) { s.uplinks = true })
	case ok:
		if !p.hardened || l.Running() && l.CarrierDowns != p.downs || len(planPort(nil, l, w.n.datapath(p.Routed).want(p))) > 0 {
			w.suspect(p)
		}
	}
}

func (w *watch) route(deleted bool, body []byte) {
	r, ok := nlx.ParseRoute(body)
	if !ok {
		return
	}
	if deleted && r.Dst == w.n.networks.Load().of(r.Dst.Addr()).Subnet { // the bridge's route, or a last resort
		w.suspectNode()
	}
	if p, ok := w.n.table.holder(r.Dst.Addr()); ok && r.Dst.Bits() == 32 && (deleted || !routeRight(p, r)) {
		w.suspect(p)
	}
}

// neighbour handles FDB and neighbour entries. All of the bridge's go when it loses its address or
// goes down.
func (w *watch) neighbour(deleted bool, body []byte) {
	e, err := netlink.NeighDeserialize(body)
	if err != nil {
		return
	}
	if e.Family == unix.AF_BRIDGE {
		w.fdb(deleted, e)
		return
	}
	if p, ok := w.n.table.holder(nlx.IP(e.IP)); ok && e.LinkIndex == w.n.neighbourLink(p) && (deleted || !neighbourRight(p, e)) {
		w.suspect(p)
	}
}

// fdb handles an FDB entry. One that moves is announced only as new, on its new port.
func (w *watch) fdb(deleted bool, e *netlink.Neigh) {
	p, ok := w.n.table.at(e.LinkIndex)
	switch bridge := w.n.bridge.ifindex(); {
	case ok && bytes.Equal(e.HardwareAddr, p.MAC):
		if deleted || !fdbRight(p, bridge, e) {
			w.suspect(p)
		}
	case !deleted && e.MasterIndex == bridge:
		if from, ok := w.n.table.bridgePort(e.HardwareAddr); ok {
			w.suspect(from)
		}
	}
}
