package netsetup

import (
	"bytes"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

// adopt takes over the owner's existing link with the given index, if it leads
// to the wanted namespace with the wanted address, and puts right what is not.
// Otherwise the link is deleted and done is false: the caller makes a new one.
func (a *attachment) adopt(index int) (done bool, err error) {
	l, ok, err := ownLink(a.host, index, a.spec.Owner)
	if err != nil {
		return false, err
	}
	if !ok {
		a.links.table.drop(index)
		return false, nil
	}
	m, _ := parseAlias(l.Alias)
	if !m.named && m.routed != a.links.cfg.routed() {
		return false, fmt.Errorf("%w: %s", ErrOtherMode, l.Name)
	}
	fits, err := a.fits(l, m)
	if err != nil {
		return false, err
	}
	if !fits {
		return false, a.links.removeLink(index)
	}
	if err := failpoint.Err(failpoint.NetAdopt); err != nil {
		return false, err
	}
	a.name, a.index, a.peer, a.t.Adopted = l.Name, l.Index, l.ParentIndex, true
	a.hostLink = l
	if err := a.admit(); err != nil {
		return false, err
	}
	if err := a.repairGuest(); err != nil {
		return false, err
	}
	want := a.links.want(a.endpoint())
	a.master = want.link.master
	if err = applyFixes(planLink(a.host, l, want.link)); err == nil {
		err = a.links.repairEntries(a.host, []endpoint{a.endpoint()})
	}
	if err != nil {
		return false, fmt.Errorf("repair %s: %w", l.Name, err)
	}
	return true, a.inside(want.ipv4.guest)
}

// foreignRoute returns an error if the container has another route to want's destination, of whatever metric.
func (a *attachment) foreignRoute(want containerRoute) error {
	conflict := ErrRouteExists
	if want.dst == defaultRoute {
		conflict = ErrDefaultRouteExists
	}
	routes, err := a.guest.Routes()
	if err != nil {
		return err
	}
	for _, r := range routes {
		if r.Protocol == protocol && r.Metric >= gatewayMetric || r.Protocol == unix.RTPROT_KERNEL && r.Metric == subnetMetric {
			continue // another endpoint's route by a grant, or a connected route of ours
		}
		if r.Dst == want.dst && (r.Index != a.peer || r.Via != want.via) {
			return conflict
		}
	}
	return nil
}

// fits reports whether the pair leads from the host's link l to an interface of
// the wanted name in the wanted namespace, and was made for the wanted address.
func (a *attachment) fits(l nlx.Link, m mark) (bool, error) {
	if m.addr != a.spec.Addr || l.NetNsID == nlx.NoNSID {
		return false, nil
	}
	nsid, err := a.host.GetNetNsIdByFd(int(a.spec.NS.file.Fd()))
	if err != nil {
		return false, fmt.Errorf("get namespace id: %w", err)
	}
	if nsid != l.NetNsID {
		return false, nil
	}
	guest, err := a.guest.LinkByIndex(l.ParentIndex)
	if errors.Is(err, unix.ENODEV) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	a.foundGuest = guest
	return guest.Kind == "veth" && guest.Name == a.spec.Ifname, nil
}

// repairGuest restores the hardware address and the MTU of the container's end.
func (a *attachment) repairGuest() error {
	var requests []nlx.Request
	if !bytes.Equal(a.foundGuest.HardwareAddr, a.spec.MAC) {
		requests = append(requests, setMAC(a.guest, a.peer, a.spec.MAC))
	}
	if a.foundGuest.MTU != a.spec.MTU {
		requests = append(requests, setMTU(a.guest, a.peer, a.spec.MTU))
	}
	if len(requests) == 0 {
		return nil
	}
	if err := nlx.Sequence(requests...); err != nil {
		return fmt.Errorf("repair %s: %w", a.spec.Ifname, err)
	}
	a.links.repaired("container interface", a.name)
	return nil
}
