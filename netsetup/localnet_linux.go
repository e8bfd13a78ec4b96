package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/tcfilter"
	"stellar.io/stellar/internal/linux/uplinks"
)

// This file makes forwarded ports work at 127.0.0.1 on kernels that refuse to rewrite packets. On such a kernel, the
// sysctl route_localnet must be enabled on the outgoing link. Stellar writes the value uplinks.Opened instead of 1, so
// that a later process can tell who enabled it.

const routeLocalnet = "route_localnet"

// needsLocalnet reports whether the endpoint at addr needs route_localnet because it is the target of a forwarded port.
func (pf *portForwards) needsLocalnet(addr netip.Addr) bool {
	return pf.cfg.rewriteRefused && loadOrZero(&pf.wanted).LoopbackLeadsTo(addr)
}

// exposeForwarded sets route_localnet for the endpoints that need it because of a forwarded port.
func (n *Network) exposeForwarded(s portforward.Spec) error {
	var errs []error
	for _, l := range s.Listeners {
		if ep, attached := n.table.byAddress(l.Addr); attached && n.forwarding.ports.needsLocalnet(l.Addr) {
			errs = append(errs, ignoreAbsent(n.links.expose(ep)))
		}
	}
	return errors.Join(errs...)
}

// syncLocalnet sets route_localnet where forwarded ports need it, except on the endpoint links that exposeForwarded
// handles. The caller must hold syncMu.
//
// The sysctl is cleared only when this node no longer listens on any forwarded port. Until then, an open connection may
// still use the link to a port's previous target.
func (pf *portForwards) syncLocalnet(c *nlx.Conn, links []nlx.Link, s *PortForwardState) error {
	inUse := pf.cfg.rewriteRefused && len(s.Spec.Listeners) > 0
	needed := s.Host.LoopbackLinks(s.Spec)
	var errs []error
	for _, l := range links {
		ours := l.IPv4[nlx.ConfRouteLocalnet] == uplinks.Opened
		switch {
		case ours && !inUse:
			errs = append(errs, ignoreAbsent(pf.disableLocalnet(c, l)))
		case ours:
			errs = append(errs, pf.enableLocalnet(c, l)) // Another program may have deleted the filter.
		case inUse && slices.Contains(needed, l.Name) && !pf.hasLocalnet(l):
			errs = append(errs, pf.enableLocalnet(c, l))
		}
	}
	return errors.Join(errs...)
}

// hasLocalnet reports whether route_localnet is already in effect on a link.
func (pf *portForwards) hasLocalnet(l nlx.Link) bool {
	all, err := pf.readHostFile(sysctlConf4("all", routeLocalnet))
	return l.IPv4[nlx.ConfRouteLocalnet] != 0 || err == nil && all != "0"
}

// enableLocalnet installs the tc filter, and then sets route_localnet. If the filter fails, it clears the sysctl instead.
func (pf *portForwards) enableLocalnet(c *nlx.Conn, l nlx.Link) error {
	err := nlx.Sequence(c.AddClsact(l.Index), nlx.Request{Op: "add tc filter", Ignore: unix.EEXIST, Send: func() error {
		return c.FilterAddClassicBPF(localnetFilter(l.Index), tcfilter.DropUnmarkedLoopback())
	}})
	if errors.Is(err, unix.ENODEV) {
		return nil
	}
	if err != nil {
		return errors.Join(fmt.Errorf("127.0.0.1 is not forwarded through %s: %w", l.Name, err), pf.swapLocalnet(l, uplinks.Opened, 0))
	}
	return pf.swapLocalnet(l, 0, uplinks.Opened)
}

// disableLocalnet undoes enableLocalnet, in the reverse order.
func (pf *portForwards) disableLocalnet(c *nlx.Conn, l nlx.Link) error {
	if err := pf.swapLocalnet(l, uplinks.Opened, 0); err != nil {
		return err
	}
	err := c.FilterDel(&netlink.BpfFilter{FilterAttrs: localnetFilter(l.Index), Fd: -1})
	if err = ignoreErrno(err, unix.ENOENT, unix.EINVAL); err != nil { // EINVAL means that the qdisc is gone.
		return fmt.Errorf("delete the tc filter of %s: %w", l.Name, err)
	}
	return fastpath.RemoveEmptyClsact(c, l.Index)
}

func (pf *portForwards) swapLocalnet(l nlx.Link, from, to int) error {
	return pf.inHost(func() error {
		_, err := swapConf(l.Name, routeLocalnet, from, to)
		return err
	})
}

// localnetFilter applies to all protocols, because a filter for IPv4 would miss frames with a tag for VLAN 0.
func localnetFilter(index int) netlink.FilterAttrs {
	return netlink.FilterAttrs{LinkIndex: index, Handle: 1, Parent: netlink.HANDLE_MIN_INGRESS, Priority: tcfilter.Priority, Protocol: unix.ETH_P_ALL}
}

// mayHaveLocalnetFilter reports whether syncLocalnet may have installed a filter on a link. It makes no system call.
func (fw *forwarding) mayHaveLocalnetFilter(index int) bool {
	listens := len(loadOrZero(&fw.ports.applied).Spec.Listeners) > 0
	return fw.cfg.rewriteRefused && listens && hasLink(loadOrZero(&fw.observed).Links, index)
}
