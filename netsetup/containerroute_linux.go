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
	want := a.n.networks.Load().containerRoutes(a.spec, a.network, a.n.cfg.Gateway)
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
	if err := errors.Join(a.syncSourceRule(), a.addOwnTableRules()); err != nil {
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

// syncSourceRule adds or deletes the interface's rule. It also deletes the rules of removed
// interfaces, which the kernel keeps; their tables are empty.
func (a *attachment) syncSourceRule() error {
	// Rules first: a concurrent attach adds its address before its rule.
	rules, err := a.guest.PolicyRules()
	if err != nil {
		return err
	}
	rules = slices.DeleteFunc(rules, func(r nlx.PolicyRule) bool { return r.Protocol != protocol || r.Priority != sourceRulePriority })
	want := nlx.PolicyRule{Priority: sourceRulePriority, Protocol: protocol, Lookup: true, Table: a.sourceTable(), Src: netip.PrefixFrom(a.spec.Addr, 32)}
	if a.spec.needsSourceRule() && !slices.Contains(rules, want) {
		if err := a.guest.PolicyRuleAdd(want); err != nil {
			return err
		}
	}
	if len(rules) == 0 {
		return nil
	}
	addrs, err := a.guest.Addrs()
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range rules {
		inUse := slices.ContainsFunc(addrs, func(have nlx.Addr) bool {
			return have.Prefix.Addr() == r.Src.Addr() && uint32(sourceTableBase+have.Index) == r.Table
		})
		if !inUse || r == want && !a.spec.needsSourceRule() {
			errs = append(errs, ignoreErrno(a.guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	return errors.Join(errs...)
}
