package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// syncRoutes gives the container's interface the routes and the source rule of containerRoutes,
// and removes those that it no longer needs. It adds before it deletes, so no packet is lost.
func (a *attachment) syncRoutes() error {
	want := a.links.filters.networks.Load().containerRoutes(a.spec, a.network, a.links.cfg.Gateway)
	if !a.t.Adopted && !a.spec.needsSourceRule() && len(want) <= 1 {
		return nil // containerRequests has made it
	}
	all, err := a.guest.AllRoutes()
	if err != nil {
		return err
	}
	var have []containerRoute
	for _, r := range all {
		if r.Index == a.peer && r.Protocol == protocol && (r.Table == a.routeTable() || r.Table == a.sourceTable()) {
			have = append(have, containerRoute{dst: r.Dst, via: r.Via, metric: r.Metric, source: r.Table == a.sourceTable()})
		}
	}
	var adds, deletes []nlx.Request
	for _, r := range want {
		if !slices.Contains(have, r) {
			adds = append(adds, a.addContainerRoute(r))
		}
	}
	for _, r := range have {
		if !slices.Contains(want, r) && a.synced(r) {
			deletes = append(deletes, deleteRoute(a.guest, a.netlinkRoute(r)))
		}
	}
	if err := nlx.Sequence(append(adds, deletes...)...); err != nil {
		return fmt.Errorf("routes of %s: %w", a.spec.Ifname, err)
	}
	if err := errors.Join(syncSourceRule(a.guest, a.spec.Addr, a.peer, a.spec.needsSourceRule()), a.addOwnTableRules()); err != nil {
		return fmt.Errorf("source rule of %s: %w", a.spec.Ifname, err)
	}
	return nil
}

// synced reports whether syncRoutes may delete a route. Those with metric 0 in the main table
// belong to containerRequests, except the host routes from the time with a single network.
func (a *attachment) synced(r containerRoute) bool {
	return r.source || r.metric >= gatewayMetric || a.spec.Multihomed && r.dst.IsSingleIP()
}

// addContainerRoute leaves a foreign route with metric 0 alone. Other metrics may be in use by
// another of our interfaces, until that gets its new position.
func (a *attachment) addContainerRoute(r containerRoute) nlx.Request {
	request := addRoute(a.guest, a.netlinkRoute(r), unix.EEXIST)
	if r.metric > 0 {
		request.Send = func() error { return a.guest.RouteAppend(a.netlinkRoute(r)) }
	}
	return request
}

func (a *attachment) netlinkRoute(r containerRoute) *netlink.Route {
	route := &netlink.Route{LinkIndex: a.peer, Dst: nlx.IPNet(r.dst), Table: int(a.routeTable()), Priority: int(r.metric), Protocol: protocol, Scope: netlink.SCOPE_LINK}
	if r.via.IsValid() {
		route.Gw, route.Flags, route.Scope = r.via.AsSlice(), unix.RTNH_F_ONLINK, netlink.SCOPE_UNIVERSE
	}
	if r.source {
		route.Table = int(a.sourceTable())
	}
	return route
}

func (a *attachment) sourceTable() uint32 { return uint32(sourceTableBase + a.peer) }

// syncSourceRule adds or deletes the rule for an address of a container's interface. In that
// address's family it also deletes the rules of removed addresses, which the kernel keeps.
func syncSourceRule(guest *nlx.Conn, addr netip.Addr, index int, needed bool) error {
	family := unix.AF_INET
	if addr.Is6() {
		family = unix.AF_INET6
	}
	// Rules first: a concurrent attach adds its address before its rule.
	rules, err := guest.FamilyPolicyRules(family)
	if !needed && addr.Is6() {
		err = ignoreErrno(err, unix.EOPNOTSUPP, unix.EAFNOSUPPORT) // a kernel without IPv6 policy routing
	}
	if err != nil {
		return err
	}
	rules = slices.DeleteFunc(rules, func(r nlx.PolicyRule) bool { return r.Protocol != protocol || r.Priority != sourceRulePriority })
	want := nlx.PolicyRule{
		IPv6: addr.Is6(), Priority: sourceRulePriority, Protocol: protocol, Lookup: true,
		Table: uint32(sourceTableBase + index), Src: netip.PrefixFrom(addr, addr.BitLen()),
	}
	if needed && !slices.Contains(rules, want) {
		if err := guest.PolicyRuleAdd(want); err != nil {
			return err
		}
	}
	if len(rules) == 0 {
		return nil
	}
	addrs, err := guest.FamilyAddrs(family)
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range rules {
		inUse := slices.ContainsFunc(addrs, func(have nlx.Addr) bool {
			return have.Prefix.Addr() == r.Src.Addr() && uint32(sourceTableBase+have.Index) == r.Table
		})
		if !inUse || r == want && !needed {
			errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	return errors.Join(errs...)
}
