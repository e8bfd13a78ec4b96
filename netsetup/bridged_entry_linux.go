package netsetup

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// plugged is what bridge and host know of a port besides its link.
type plugged struct{ entry, neighbour bool }

// entries makes what bridge and host know of ports what it must be: where the
// hardware address is, and whose it is. One port is told without looking; with more,
// everything is listed, and neighbours of addresses that nobody has any more go, too.
func (b *bridged) entries(c *nlx.Conn, ports []port) error {
	bridge := int(b.index.Load())
	if bridge == 0 || len(ports) == 0 {
		return nil
	}
	have := make(map[int]plugged, len(ports))
	var stale []netip.Addr
	if len(ports) > 1 {
		var err error
		if have, stale, err = b.look(c, ports, bridge); err != nil {
			return err
		}
	}
	var errs []error
	for _, p := range ports {
		if p.MAC == nil {
			continue // the guard learns it first
		}
		var requests []nlx.Request
		if !have[p.HostIndex].entry {
			requests = append(requests, setFDB(c, p.HostIndex, p.MAC))
		}
		if !have[p.HostIndex].neighbour {
			requests = append(requests, b.setNeighbour(c, p.Addr, p.MAC))
		}
		if len(requests) == 0 {
			continue
		}
		if err := nlx.Sequence(requests...); ignoreErrno(err, unix.ENODEV) != nil {
			errs = append(errs, fmt.Errorf("entries of %s: %w", p.HostIfname, err))
		} else if len(ports) > 1 {
			b.n.log.Info("endpoint restored", "interface", p.HostIfname, "owner", p.Owner, "what", "bridge entries")
			b.n.cfg.OnRepair("neighbour", p.HostIfname)
		}
	}
	return errors.Join(append(errs, b.forget(c, stale))...)
}

// look lists what bridge and host know. stale are addresses of neighbours that we
// made for endpoints that are gone: an Attach is admitted before it makes its own.
func (b *bridged) look(c *nlx.Conn, ports []port, bridge int) (have map[int]plugged, stale []netip.Addr, err error) {
	table, err := c.Neighbours(unix.AF_BRIDGE)
	if err != nil {
		return nil, nil, err
	}
	neighbours, err := c.MarkedNeighbours()
	if err != nil {
		return nil, nil, err
	}
	byIndex, byAddr := make(map[int]port, len(ports)), make(map[netip.Addr]port, len(ports))
	for _, p := range ports {
		byIndex[p.HostIndex], byAddr[p.Addr] = p, p
	}
	have = make(map[int]plugged, len(ports))
	for _, e := range table {
		p, ok := byIndex[e.LinkIndex]
		if ok && e.MasterIndex == bridge && e.State == unix.NUD_NOARP && e.Flags&netlink.NTF_STICKY != 0 && e.HardwareAddr.String() == p.MAC.String() {
			have[e.LinkIndex] = plugged{entry: true}
		}
	}
	for _, e := range neighbours {
		if e.LinkIndex != bridge || e.State != unix.NUD_PERMANENT {
			continue
		}
		addr := nlx.IP(e.IP)
		p, ok := byAddr[addr]
		switch {
		case ok && e.HardwareAddr.String() == p.MAC.String():
			have[p.HostIndex] = plugged{entry: have[p.HostIndex].entry, neighbour: true}
		case !ok && e.Protocol == protocol && !b.n.guard.admits(addr):
			stale = append(stale, addr)
		}
	}
	return have, stale, nil
}

// entry reads that what is known of a port has changed: with the bridge's address, or
// when it goes down, all neighbours go.
func (b *bridged) entry(w *watch, typ uint16, body []byte) {
	e, err := netlink.NeighDeserialize(body)
	if err != nil {
		return
	}
	if e.Family == unix.AF_BRIDGE {
		if p, ok := b.n.table.at(e.LinkIndex); ok && typ == unix.RTM_DELNEIGH && e.HardwareAddr.String() == p.MAC.String() {
			w.suspect(p)
		}
		return
	}
	if e.Family != unix.AF_INET || e.LinkIndex != int(b.index.Load()) {
		return
	}
	if p, ok := b.n.table.holder(nlx.IP(e.IP)); ok && (typ == unix.RTM_DELNEIGH || e.State != unix.NUD_PERMANENT || e.HardwareAddr.String() != p.MAC.String()) {
		w.suspect(p)
	}
}
