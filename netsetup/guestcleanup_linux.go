package netsetup

import (
	"errors"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
)

// cleanGuest cleans up inside a running Docker container that is about to lose an interface. It removes the interface's
// routing rules and nftables table, because the kernel deletes only addresses and routes together with a link.
//
// Call cleanGuest before the link is deleted, because a restarted agent needs the link to find the network namespace.
// Errors are only logged, so that the container is detached in any case.
func (ls *endpointLinks) cleanGuest(ep endpoint) {
	hasExited := ep.pid != 0 && !inNamespace(ep.pid, ep.NSID)
	if hasExited || dockerstate.PlainNamespace(ep.Owner.Namespace) != dockerstate.Namespace {
		return
	}
	err := ls.withConn(func(host *nlx.Conn) error {
		link, exists, err := ownLink(host, ep.HostIndex, ep.Owner)
		if !exists || link.NetNsID == nlx.NoNSID {
			return err
		}
		ns, err := ls.findGuest(host, link, ep.nsPath)
		if ns == nil {
			return err
		}
		defer ns.Close()
		return errors.Join(removeTranslationTable(ns, ep.Ifname), removeGuestRules(ns, link.ParentIndex))
	})
	if err != nil {
		ls.log.Warn("cannot remove an interface's rules from the container", "container", ep.Owner, "err", err)
	}
}

// findGuest opens the network namespace to which a host link leads. It tries lastPath first, and then the namespaces
// of all processes. The result is nil if no process is in that namespace.
func (ls *endpointLinks) findGuest(host *nlx.Conn, link nlx.Link, lastPath string) (_ *Namespace, err error) {
	if ns := ls.openGuest(host, link, lastPath); ns != nil {
		return ns, nil
	}
	for id, path := range host.InhabitedNamespaces(&err) {
		if id == link.NetNsID {
			return ls.openGuest(host, link, path), nil
		}
	}
	return nil, err
}

// openGuest opens the network namespace at a path. It returns nil unless the host link leads to that namespace.
func (ls *endpointLinks) openGuest(host *nlx.Conn, link nlx.Link, path string) *Namespace {
	ns, err := ls.gate.openPath(path)
	if err != nil {
		return nil
	}
	if id, err := host.GetNetNsIdByFd(ns.FD()); err != nil || id != link.NetNsID {
		_ = ns.Close() // The namespace was only read.
		return nil
	}
	return ns
}

// removeGuestRules deletes Stellar's routing rules from a container, except the rules that its other interfaces need.
// index is the interface that is about to be removed.
func removeGuestRules(ns *Namespace, index int) error {
	guest, err := nlx.Dial(netns.NsHandle(ns.FD()), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer guest.Close()
	if err := (translation{index: index}).syncRouting(guest); err != nil {
		return err
	}
	rules4, err4 := policyRules(guest, unix.AF_INET)
	rules6, err6 := policyRules(guest, unix.AF_INET6)
	routes, err := guest.AllRoutes()
	if err := errors.Join(err4, err6, err); err != nil {
		return err
	}
	// Routes alone do not prove that another interface is still in use, because it may be awaiting deletion too. In
	// that case, an earlier call has already deleted its "from ADDR" rule, so look for that rule.
	hasSourceRule := func(index int) bool {
		return slices.ContainsFunc(rules4, func(r nlx.PolicyRule) bool { return r.Protocol == protocol && r.Table == sourceTable(index) })
	}
	needed := map[uint32]bool{unix.RT_TABLE_MAIN: true} // the routing tables that other interfaces use
	for _, r := range routes {
		isOther := r.Protocol == protocol && r.Index != index
		if isOther && (r.Table == dockerRouteTable || hasSourceRule(r.Index)) {
			needed[r.Table] = true
		}
	}
	var errs []error
	if !needed[ownTable] {
		errs = append(errs, syncThrowRoutes(guest, nil))
	}
	for _, r := range slices.Concat(rules4, rules6) {
		keep := needed[r.Table]
		if r.Priority == otherRulePriority {
			keep = needed[ownTable] || needed[dockerRouteTable]
		}
		if r.Protocol == protocol && !keep {
			errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	return errors.Join(errs...)
}
