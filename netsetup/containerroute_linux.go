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

// syncRoutes updates the IPv4 routes and the source routing rule of the container's interface. The caller must already
// have added want.routes[0]. New routes are added before obsolete ones are deleted, so that no packet is lost.
func (a *attachment) syncRoutes(want guestState) (err error) {
	have := want.routes[:1]
	if a.t.Adopted {
		if have, err = routesOf(a.guest, unix.AF_INET, want.index); err != nil {
			return err
		}
	}
	var requests []nlx.Request
	for _, r := range want.routes {
		if slices.Contains(have, r) {
			continue
		}
		// A route with the same destination and metric may already exist. At metric 0, it belongs to another program,
		// so keep it and skip ours. At a higher metric, add ours next to it. These metrics derive from Spec.Position,
		// and two Stellar interfaces can have the same position until both have been updated.
		request := addRoute(a.guest, r.ipv4(want.index), unix.EEXIST)
		if r.metric > 0 {
			request.Send = func() error { return a.guest.RouteAppend(r.ipv4(want.index)) }
		}
		requests = append(requests, request)
	}
	for _, r := range have {
		if !slices.Contains(want.routes, r) && a.routing.shouldDelete(r, want.index) {
			requests = append(requests, deleteRoute(a.guest, r.ipv4(want.index)))
		}
	}
	if err := nlx.Sequence(requests...); err != nil {
		return fmt.Errorf("routes of %s: %w", a.spec.Ifname, err)
	}
	if !a.t.Adopted && !want.sourceRule {
		return nil
	}
	if err := errors.Join(syncSourceRule(a.guest, a.spec.Addr, want.index, want.sourceRule), a.addOwnTableRules()); err != nil {
		return fmt.Errorf("source rule of %s: %w", a.spec.Ifname, err)
	}
	return nil
}

// shouldDelete reports whether to delete an IPv4 route that the interface no longer needs.
//
// Routes to the interface's own network, which have metric 0, are kept even if the default route seems to make them
// redundant. Another interface may also have a route to that network because of a grant. That route is more specific
// than the default route, so it would take over the traffic.
func (r routing) shouldDelete(have containerRoute, index int) bool {
	if have.table == unix.RT_TABLE_MAIN && have.metric >= connectedRouteMetric {
		return true
	}
	isDNSRoute := have.dst.IsSingleIP() && have.via.IsValid()
	if r.noDNSRoute && isDNSRoute {
		return true
	}
	isGatewayOrGrant := have.metric >= gatewayMetric || r.multihomed && have.dst.IsSingleIP()
	if have.table == r.table() && isGatewayOrGrant {
		return true
	}
	return have.table == sourceTable(index) || have.dst == defaultRoute
}

// routesOf lists the routes that Stellar has added to a container's interface. It searches all routing tables.
func routesOf(guest *nlx.Conn, family, index int) (routes []containerRoute, err error) {
	all, err := guest.FamilyAllRoutes(family)
	for _, r := range all {
		if r.Index == index && r.Protocol == protocol {
			routes = append(routes, containerRoute{r.Dst, r.Via, r.Metric, r.Table})
		}
	}
	return routes, err
}

func (r containerRoute) ipv4(index int) *netlink.Route {
	route := &netlink.Route{LinkIndex: index, Dst: nlx.IPNet(r.dst), Table: int(r.table), Priority: int(r.metric), Protocol: protocol, Scope: netlink.SCOPE_LINK}
	if r.via.IsValid() {
		route.Gw, route.Flags, route.Scope = r.via.AsSlice(), unix.RTNH_F_ONLINK, netlink.SCOPE_UNIVERSE
	}
	return route
}

func (r containerRoute) ipv6(index int) *netlink.Route {
	return &netlink.Route{LinkIndex: index, Dst: nlx.IPNet(r.dst), Gw: r.via.AsSlice(), Table: int(r.table), Priority: int(r.metric), Protocol: protocol}
}

// syncSourceRule adds or deletes the routing rule for packets that a container sends from addr. It also deletes stale
// source rules in the same address family, because the kernel does not delete a rule when its address is removed.
func syncSourceRule(guest *nlx.Conn, addr netip.Addr, index int, needed bool) error {
	family := unix.AF_INET
	if addr.Is6() {
		family = unix.AF_INET6
	}
	// List the rules before the addresses. A concurrent attach adds its address first, so its rule never looks stale.
	rules, err := policyRules(guest, family)
	if err != nil {
		return err
	}
	rules = slices.DeleteFunc(rules, func(r nlx.PolicyRule) bool { return r.Protocol != protocol || r.Priority != sourceRulePriority })
	want := nlx.PolicyRule{
		IPv6: addr.Is6(), Priority: sourceRulePriority, Protocol: protocol, Lookup: true,
		Table: sourceTable(index), Src: single(addr),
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
			return have.Prefix.Addr() == r.Src.Addr() && sourceTable(have.Index) == r.Table
		})
		if !inUse || r == want && !needed {
			errs = append(errs, ignoreErrno(guest.PolicyRuleDel(r), unix.ENOENT))
		}
	}
	return errors.Join(errs...)
}
