package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
)

// ipv6Host describes the host's IPv6 setup. It is immutable once it is shared.
type ipv6Host struct {
	prefix     ula.Prefix
	forwarding string     // see forwardingSysctl
	links      []nlx.Link // all interfaces except Stellar's own
	uplinks    []nlx.Link
}

// disabledReason returns the reason why the host cannot use IPv6, or "" if it can.
func (sw *ipv6Switch) disabledReason() string {
	if !sw.hasIPv6 {
		return "the host's kernel has no IPv6"
	}
	for _, name := range []string{"all", "lo"} {
		if value, err := sw.readHostFile(sysctlConf6(name, "disable_ipv6")); err == nil && value != "0" {
			return "IPv6 is disabled on the host (sysctl net.ipv6.conf." + name + ".disable_ipv6)"
		}
	}
	return ""
}

// syncHost sets up or repairs the host's IPv6 address and forwarding. It adds the address first, because a restarted
// agent recovers the prefix from it. It reports whether the endpoints may need a repair. syncMu is held.
func (sw *ipv6Switch) syncHost(c *nlx.Conn, prefix ula.Prefix) (changed bool, err error) {
	before := loadOrZero(&sw.v6.host)
	added, err := syncHostAddr(c, sw.cfg.hostAddr6(prefix))
	if err != nil {
		return false, err
	}
	if added && before.prefix == prefix {
		sw.repaired("gateway", sw.cfg.hostAddr6(prefix).String())
	}
	h, routes, errHost := sw.forwarding.observeHost6(c)
	sysctl, errSysctl := sw.forwarding.forwardingSysctl()
	if err := errors.Join(errHost, errSysctl); err != nil {
		return added, err
	}
	sw.forwarding.syncPolicy6(c, h, planTransit(sysctl, h, sw.forwarding.state.ipv6).opened, prefix)
	opened, err := sw.forwarding.syncTransit(sysctl, h)
	if err != nil {
		return added, err
	}
	sw.v6.host.Store(&ipv6Host{prefix: prefix, forwarding: sysctl, links: h.Links, uplinks: h.uplinks})
	switched := prefix != before.prefix || sysctl != before.forwarding
	if switched || opened { // Otherwise nodeLinks.sync repairs the bridge's sysctls.
		err = sw.inHost(func() error { return writeSysctls(sw.bridge.ipv6Sysctls()) })
	}
	return added || opened || switched, errors.Join(err, sw.deleteStaleEntries(c, routes, prefix))
}

// syncHostAddr replaces Stellar's IPv6 addresses on lo with addr, or removes them if addr is zero. It marks addr as
// deprecated, so that the host does not use it as the source for other destinations.
func syncHostAddr(c *nlx.Conn, addr netip.Addr) (added bool, err error) {
	have, err := c.MarkedAddrs(loIndex, protocol)
	if err != nil {
		return false, err
	}
	var errs []error
	added = addr.IsValid()
	for _, a := range have {
		if a.Addr == addr {
			added = false
		} else if ula.Range.Contains(a.Addr) {
			errs = append(errs, deleteIPv6Addr(c, a))
		}
	}
	if added {
		add := addIPv6Addr(c, nlx.MarkedAddr{Index: loIndex, Addr: addr, Mark: protocol, Deprecated: true})
		errs = append(errs, nlx.Sequence(add))
	}
	if err = errors.Join(errs...); err == nil && added {
		err = waitLocal(c, addr)
	}
	if err != nil {
		return false, fmt.Errorf("IPv6 address of lo: %w", err)
	}
	return added, nil
}

// deleteStaleEntries cleans up after endpoints that have disappeared without a Detach. It deletes their IPv6 routes and
// neighbour entries from the bridge.
//
// It skips addresses that the source filter allows. This protects a concurrent Attach, which updates the filter before
// it adds any entries.
func (sw *ipv6Switch) deleteStaleEntries(c *nlx.Conn, routes []nlx.Route, prefix ula.Prefix) error {
	var stale []netip.Addr
	for _, r := range routes {
		if r.Index != sw.bridge.ifindex() || r.Protocol != protocol || !r.Dst.IsSingleIP() {
			continue
		}
		v4, _ := prefix.IPv4(r.Dst.Addr())
		if _, held := sw.table.byAddress(v4); !held && !sw.filters.guard.admits(v4) {
			stale = append(stale, r.Dst.Addr())
		}
	}
	return deleteHostEntries(c, sw.bridge.ifindex(), stale...)
}

// removeHost undoes syncHost, except for the nftables rule that restricts forwarding. syncMu is held.
func (sw *ipv6Switch) removeHost(c *nlx.Conn) error {
	links, errLinks := c.LinkList()
	policy, errPolicy := policyRules(c, unix.AF_INET6)
	if err := errors.Join(errLinks, errPolicy); err != nil {
		return err
	}
	if err := sw.forwarding.closeTransit(links, ipv6Transit{}); err != nil {
		return err
	}
	sw.v6.host.Store(nil)
	sw.forwarding.state.ipv6, sw.forwarding.state.sourceRoutes6 = ipv6Transit{}, nil
	var settings [][2]string
	for _, l := range links {
		if sw.table.isOurLink(l) {
			settings = append(settings, [2]string{sysctlConf6(l.Name, "disable_ipv6"), "1"}, [2]string{sysctlConf6(l.Name, forceForwarding), "0"})
		}
	}
	h := &hostState{Host: uplinks.Host{Rules: policy}}
	if err := errors.Join(sw.inHost(func() error { return writeSysctls(settings) }), syncPolicyRules(c, h, nil)); err != nil {
		return err
	}
	_, err := syncHostAddr(c, netip.Addr{})
	return err
}

// recall adopts the previous agent's IPv6 setup, unless that is already done. links lists the host's interfaces.
func (sw *ipv6Switch) recall(ctx context.Context, links []nlx.Link) error {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if sw.recalled || !sw.hasIPv6 {
		return nil
	}
	err := sw.shared(ctx, func(c *nlx.Conn) error {
		prefix, err := recallPrefix(c)
		if err == nil {
			err = sw.forwarding.recallTransit(links, prefix.IsValid())
		}
		switch {
		case err != nil, !prefix.IsValid() && !sw.forwarding.state.ipv6.all && len(sw.forwarding.state.ipv6.opened) == 0:
			return err
		case !prefix.IsValid(): // The address was deleted, so the rules would no longer restrict forwarding.
			return sw.removeHost(c)
		}
		sysctl, err := sw.forwarding.forwardingSysctl()
		if err != nil {
			return err
		}
		for _, l := range links {
			ep, ok := sw.table.at(l.Index)
			if !ok {
				continue
			}
			if has, _ := c.HasAddrIn(l.NetNsID, l.ParentIndex, prefix.Addr(ep.Addr)); has { // it fails for a dying namespace
				sw.table.change(l.Index, func(ep *endpoint) { ep.ipv6.addr = prefix.Addr(ep.Addr) })
			}
		}
		if err := sw.filters.keeper.SetIPv6(prefix); err != nil { // The keeper has written no table yet, so this only stores the prefix.
			return err
		}
		sw.v6.wanted.CompareAndSwap(nil, &prefix)
		sw.v6.rules.Store(&prefix)
		sw.v6.host.Store(&ipv6Host{prefix: prefix, forwarding: sysctl})
		sw.v6.status.Store(&IPv6Status{Prefix: prefix.Prefix(), Forwarding: sysctl})
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the host's IPv6 settings: %w", err)
	}
	sw.recalled = true
	return nil
}

// recallPrefix derives the IPv6 prefix from the address that Stellar assigned to lo. It returns zero if there is no
// such address.
func recallPrefix(c *nlx.Conn) (ula.Prefix, error) {
	addrs, err := c.MarkedAddrs(loIndex, protocol)
	for _, a := range addrs {
		if p := ula.From(netip.PrefixFrom(a.Addr, ula.Bits)); p.IsValid() {
			return p, nil
		}
	}
	return ula.Prefix{}, err
}

// cleanup removes the host's IPv6 setup, after Network.Cleanup has deleted Stellar's links. syncMu is held.
func (sw *ipv6Switch) cleanup(c *nlx.Conn) error {
	if !sw.hasIPv6 {
		return nil
	}
	prefix, errPrefix := recallPrefix(c)
	links, errLinks := c.LinkList()
	if err := errors.Join(errPrefix, errLinks); err != nil {
		return err
	}
	if err := sw.forwarding.recallTransit(links, prefix.IsValid()); err != nil {
		return err
	}
	sw.v6.rules.Store(nil)
	sw.v6.status.Store(nil)
	return sw.removeHost(c)
}

// inSync is a cheap check that runs between audits. It detects IPv6 changes that cause no netlink notification.
func (sw *ipv6Switch) inSync() bool {
	if !loadOrZero(&sw.v6.wanted).IsValid() {
		return true
	}
	if _, blocked := sw.filters.keeper.IPv6(); blocked != nil || (sw.disabledReason() != "") != sw.v6.current().Disabled {
		return false
	}
	host := loadOrZero(&sw.v6.host)
	if sysctl, err := sw.forwarding.forwardingSysctl(); host.prefix.IsValid() && err == nil && sysctl != host.forwarding {
		return false
	}
	return host.forwarding != forceForwarding || !slices.ContainsFunc(host.uplinks, func(l nlx.Link) bool {
		value, _ := sw.readHostFile(sysctlConf6(l.Name, forceForwarding)) // an absent interface needs nothing
		return value == "0"
	})
}

// linksChanged reports whether the host's set of interfaces has changed since the last syncHost.
func (sw *ipv6Switch) linksChanged() bool {
	host, h := sw.v6.host.Load(), sw.forwarding.observed.Load()
	return host != nil && h != nil && !sameLinks(host.links, h.Links)
}
