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

// This file is a fallback that makes forwarded ports work at 127.0.0.1. It applies if the kernel forbids nftables to
// rewrite addresses without NAT, as in an unprivileged container. The outgoing link then needs the sysctl
// route_localnet, so that the kernel routes packets with a loopback address.
//
// Stellar enables the sysctl by writing 2 (uplinks.Opened). The kernel treats 2 like 1, but a later agent can tell that
// Stellar made the change.

const routeLocalnet = "route_localnet"

// needsLocalnet reports whether the endpoint at addr needs route_localnet because it is the target of a forwarded port.
func (pf *portForwards) needsLocalnet(addr netip.Addr) bool {
	return pf.cfg.rewriteRefused && loadOrZero(&pf.wanted).LoopbackLeadsTo(addr)
}

// exposeForwarded makes forwarded ports reachable at 127.0.0.1 if their target is a local container. It does so by
// enabling route_localnet on the link to that container. It does nothing if the kernel lets nftables rewrite the
// addresses instead.
func (n *Network) exposeForwarded(s portforward.Spec) error {
	var errs []error
	for _, l := range s.Listeners {
		if ep, attached := n.table.byAddress(l.Addr); attached && n.forwarding.ports.needsLocalnet(l.Addr) {
			errs = append(errs, ignoreAbsent(n.links.expose(ep)))
		}
	}
	return errors.Join(errs...)
}

// syncLocalnet enables route_localnet on the host interfaces that carry forwarded connections from 127.0.0.1. Stellar's
// own container links are handled by exposeForwarded instead. The caller must hold syncMu.
//
// When a forwarded port gets a new target, open connections may still use the interface that leads to the old target.
// The sysctl therefore stays enabled until this node stops listening on all forwarded ports.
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

// enableLocalnet enables route_localnet on a link. The sysctl alone would expose the host's loopback services, so
// enableLocalnet first installs a tc filter that drops unexpected loopback packets. If the filter cannot be installed,
// the sysctl is turned off instead.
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
