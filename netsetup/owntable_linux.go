package netsetup

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// With Spec.OwnTable, a container reaches Stellar's networks through routing table 999 instead of the main table.
// Docker's address pools lie inside Stellar's default network, and Docker refuses to assign an address that the main
// table already routes. Two rules select the table:
//
//	32001: lookup main suppress_prefixlength 1
//	32002: from 0.0.0.0/32 lookup 999
//
// The first rule gives precedence to the container's other subnets, such as Docker's, because they may lie inside a
// Stellar prefix. The second rule matches only packets that have no source address yet. Replies from the Docker address
// therefore still leave through Docker's interface.
//
// The default network's range may also cover addresses of the host, such as the gateway of docker0. Stellar's interface
// does not lead to those, so the table has a throw route for each.
const (
	ownTable          = sourceTableBase - 1
	otherRulePriority = sourceRulePriority + 1
	ownRulePriority   = sourceRulePriority + 2
)

var ownTableRules = []nlx.PolicyRule{
	// MinBits makes the lookup ignore the default route, and also the two /1 routes that VPN programs use to override
	// it.
	{Priority: otherRulePriority, Protocol: protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, MinBits: 2},
	{Priority: ownRulePriority, Protocol: protocol, Lookup: true, Table: ownTable, Src: netip.PrefixFrom(netip.IPv4Unspecified(), 32)},
}

// addOwnTableRules adds the routing rules that make the container consult Stellar's separate routing table, if
// Spec.OwnTable is set. All of the container's interfaces share these rules, so they may already exist. cleanGuest
// removes them with the last interface.
func (a *attachment) addOwnTableRules() error {
	if !a.spec.OwnTable {
		return nil
	}
	var hostAddrs []netip.Addr
	networks := a.links.filters.networks.Load()
	for _, have := range a.hostAddrs {
		addr := have.Prefix.Addr()
		if w := networks.of(addr); w.Prefix.IsValid() && !w.named && !w.Subnet.Contains(addr) {
			hostAddrs = append(hostAddrs, addr)
		}
	}
	if len(hostAddrs) > 0 || a.t.Adopted {
		if err := syncThrowRoutes(a.guest, hostAddrs); err != nil {
			return err
		}
	}
	return addPolicyRules(a.guest, ownTableRules)
}

// syncThrowRoutes makes the given addresses the only ones that have a throw route in ownTable.
func syncThrowRoutes(guest *nlx.Conn, addrs []netip.Addr) error {
	have, err := guest.AllRoutes()
	errs := []error{err}
	for _, r := range have {
		if r.Table == ownTable && r.Type == unix.RTN_THROW && !slices.Contains(addrs, r.Dst.Addr()) {
			errs = append(errs, ignoreErrno(guest.RouteDel(throwRoute(r.Dst)), unix.ESRCH))
		}
	}
	for _, addr := range addrs {
		errs = append(errs, guest.RouteReplace(throwRoute(single(addr))))
	}
	return errors.Join(errs...)
}

func throwRoute(dst netip.Prefix) *netlink.Route {
	return &netlink.Route{Dst: nlx.IPNet(dst), Table: ownTable, Type: unix.RTN_THROW, Protocol: protocol}
}

// addPolicyRules adds the routing rules in list that the container does not have yet.
func addPolicyRules(guest *nlx.Conn, list []nlx.PolicyRule) error {
	have, err := guest.PolicyRules()
	if err != nil {
		return err
	}
	for _, want := range list {
		if slices.ContainsFunc(have, func(r nlx.PolicyRule) bool { return r.Protocol == protocol && r.Priority == want.Priority }) {
			continue
		}
		if err := guest.PolicyRuleAdd(want); err != nil {
			return err
		}
	}
	return nil
}
