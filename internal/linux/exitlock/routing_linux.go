package exitlock

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
)

func (l *Lock) syncRouting(s exitroute.Spec, h exitroute.Host) error {
	c, err := nlx.Dial(l.ns, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	var errs []error
	for _, family := range l.families() {
		errs = append(errs, l.syncFamily(c, family, s, h))
	}
	return errors.Join(errs...)
}

// syncFamily adds routes before rules, and deletes routes after rules, because the kernel skips a rule whose table has
// no route.
func (l *Lock) syncFamily(c *nlx.Conn, family int, s exitroute.Spec, h exitroute.Host) error {
	haveRules, err := c.FamilyPolicyRules(family)
	if !s.Active && lacksPolicyRouting(err) {
		return nil
	}
	haveRoutes, routesErr := exitRoutes(c, family)
	if err := errors.Join(err, routesErr); err != nil {
		return err
	}
	wantRoutes := exitroute.Routes(s, h, family == unix.AF_INET6)
	var errs []error
	for _, r := range wantRoutes {
		if !slices.Contains(haveRoutes, r) {
			errs = append(errs, addRoute(c, r))
		}
	}
	errs = append(errs, l.syncRules(c, haveRules, exitroute.PolicyRules(s, haveRules, family == unix.AF_INET6)))
	for _, r := range haveRoutes {
		replaces := func(w nlx.TableRoute) bool { return w.Table == r.Table && w.Dst == r.Dst && w.Metric == r.Metric }
		if !slices.ContainsFunc(wantRoutes, replaces) {
			errs = append(errs, deleteRoute(c, r))
		}
	}
	return errors.Join(errs...)
}

func lacksPolicyRouting(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
}

// syncRules deletes no rule unless it has added all wanted rules, because the old rule may be a source's only one.
func (l *Lock) syncRules(c *nlx.Conn, have, want []nlx.PolicyRule) error {
	add, remove := uplinks.Host{Rules: have}.DiffExit(want)
	if len(add)+len(remove) > 0 {
		l.hasStale.Store(true)
	}
	for _, r := range add {
		if err := c.PolicyRuleAdd(r); err != nil {
			return err
		}
	}
	for _, r := range remove {
		if err := c.PolicyRuleDel(r); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// exitRoutes returns Stellar's routes in the tables of package exitroute.
func exitRoutes(c *nlx.Conn, family int) (routes []nlx.TableRoute, err error) {
	all, err := c.FamilyAllRoutes(family)
	for _, r := range all {
		if r.Protocol == uplinks.Protocol && uplinks.IsExitTable(r.Table) {
			r.LinkDown = false // The carrier is no setting of the route.
			routes = append(routes, r)
		}
	}
	return routes, err
}

func addRoute(c *nlx.Conn, r nlx.TableRoute) error {
	err := c.RouteReplace(inTable(r))
	if tunnelGone := errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENETDOWN); err != nil && !tunnelGone {
		return fmt.Errorf("add the route to %s in table %d: %w", r.Dst, r.Table, err)
	}
	return nil
}

func deleteRoute(c *nlx.Conn, r nlx.TableRoute) error {
	if err := c.RouteDel(inTable(r)); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("delete the route to %s in table %d: %w", r.Dst, r.Table, err)
	}
	return nil
}

func inTable(r nlx.TableRoute) *netlink.Route {
	route := r.Netlink()
	route.Table = int(r.Table)
	return route
}
