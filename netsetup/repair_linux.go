package netsetup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"stellar.io/stellar/internal/linux/nlx"
)

// repairSome repairs the host-side interfaces with the given interface indexes.
func (ls *endpointLinks) repairSome(ctx context.Context, indexes []int) error {
	if len(indexes) == 0 {
		return ctx.Err()
	}
	return ls.withConn(func(c *nlx.Conn) error {
		links, err := existingLinks(c, indexes) // Deleted links have their own notifications.
		if err != nil {
			return err
		}
		return ls.repair(c, links)
	})
}

// repairAll repairs all host ends, and reports the endpoints that the kernel has lost.
func (ls *endpointLinks) repairAll(ctx context.Context) error {
	known := ls.table.all()
	links, err := ls.scan(ctx)
	if err != nil {
		return err
	}
	present := make(map[int]bool, len(links))
	for _, l := range links {
		present[l.Index] = true
	}
	for _, ep := range known {
		if present[ep.HostIndex] || ls.table.locked(ep.Owner) {
			continue
		}
		if ep, ok := ls.table.drop(ep.HostIndex); ok && !ep.leaving {
			ls.log.Info("endpoint link is gone", "owner", ep.Owner, "interface", ep.HostIfname)
			ls.cfg.OnLost(ep.Endpoint)
		}
	}
	return ls.withConn(func(c *nlx.Conn) error { return ls.repair(c, links) })
}

// repair restores the wanted state of each link that belongs to an endpoint. It skips locked endpoints, and continues
// after an error.
func (ls *endpointLinks) repair(c *nlx.Conn, links []nlx.Link) error {
	var errs []error
	var soft, right []endpoint
	var rightLinks []nlx.Link
	for _, l := range links {
		ep, ok := ls.table.at(l.Index)
		if !ok || ep.leaving || ls.table.locked(ep.Owner) {
			continue
		}
		if m, marked := parseAlias(l.Alias); marked && m.owner != ep.Owner {
			continue // the index was given to another link
		}
		want := ls.want(ep).link
		if want.loopback {
			errs = append(errs, guardLoopback(c, l.Index))
		}
		if len(planLink(c, l, want)) > 0 {
			// Read the link again before repairing it, because l may be a snapshot from the middle of an Attach.
			now, err := existingLinks(c, []int{l.Index})
			if errs = append(errs, err); len(now) == 0 {
				continue
			}
			l = now[0]
		}
		fixes := planLink(c, l, want)
		if err := applyFixes(fixes); err != nil {
			errs = append(errs, fmt.Errorf("repair %s: %w", l.Name, err))
			continue
		}
		if len(fixes) > 0 {
			var what []string
			for _, f := range fixes {
				what = append(what, f.what)
			}
			ls.log.Info("port restored", "interface", l.Name, "owner", ep.Owner, "what", strings.Join(what, " "))
			ls.cfg.OnRepair("port", l.Name)
		}
		if l.Running() && l.CarrierDowns != ep.downs {
			ls.table.change(l.Index, func(ep *endpoint) { ep.downs = l.CarrierDowns })
			ls.cfg.OnRevived(ep.Endpoint)
		}
		ep.HostIfname, rightLinks = l.Name, append(rightLinks, l)
		if right = append(right, ep); !ep.hardened {
			soft = append(soft, ep)
		}
	}
	errs = append(errs, ls.repairEntries(c, right), ls.harden(soft))
	if err := ls.repairIPv6(c, rightLinks); ls.ensured.Load() { // An IPv6 error must not keep the node from starting. The audit reports it.
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// harden sets disable_ipv6 on the endpoints' host-side interfaces. This shields the host from containers' IPv6 packets
// even if an interface is removed from the bridge, or the source filter is deleted.
//
// If Stellar gives containers IPv6 addresses, routed interfaces must carry IPv6 traffic. harden then only makes those
// interfaces ignore router advertisements.
func (ls *endpointLinks) harden(eps []endpoint) error {
	if !ls.hasIPv6 || len(eps) == 0 {
		return nil
	}
	ls.v6.endpoints.RLock()
	defer ls.v6.endpoints.RUnlock()
	return ls.inHost(func() error {
		var errs []error
		for _, ep := range eps {
			key, value := "disable_ipv6", "1"
			if ep.Routed && ls.v6.host.Load() != nil {
				key, value = "accept_ra", "0"
			}
			_, err := setSysctl(sysctlConf6(ep.HostIfname, key), value)
			if err == nil {
				ls.table.change(ep.HostIndex, func(ep *endpoint) { ep.hardened = true })
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}
