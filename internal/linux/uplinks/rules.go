package uplinks

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// dropPriority is the last priority before the kernel's rule for the main table, so the host's
// own rules come first.
const dropPriority = 32765

// TransitPriority is the priority of the rules that exempt traffic from the blackhole rule at dropPriority.
const TransitPriority = dropPriority - 1

// FirstExitTable and LastExitTable bound the routing tables of package exitroute. The rules that select these tables
// have their own writer, so Diff ignores them.
const FirstExitTable, LastExitTable = 1_470_016, 1_470_017

// IsExitTable reports whether a routing table belongs to package exitroute.
func IsExitTable(table uint32) bool { return table >= FirstExitTable && table <= LastExitTable }

// FirstForeignPriority returns the priority of the host's first own rule, or TransitPriority if that is lower. The
// result leaves room for two priorities before it.
func FirstForeignPriority(have []nlx.PolicyRule) uint32 {
	first := uint32(TransitPriority)
	for _, r := range have {
		if r.Protocol != Protocol && r.Priority > 0 {
			first = min(first, r.Priority)
		}
	}
	return max(first, 2)
}

// TransitRules returns routing rules that keep the host from becoming a general router. An nftables rule does the same
// job, but the routing rules survive `nft flush ruleset`.
//
// opened lists the interfaces on which Stellar has enabled IP forwarding. Their packets may be forwarded only to
// containers and to the WireGuard clients in subnet:
//
//	32764: iif eth1 lookup local
//	32764: iif eth1 lookup main suppress_ifgroup default
//	32764: iif eth1 to SUBNET lookup main
//	32765: iif eth1 blackhole
//
// Some hosts move the kernel's default "lookup local" rule to the end, for example to use VRFs. The first line keeps
// such a host reachable.
func TransitRules(opened []string, subnet netip.Prefix) []nlx.PolicyRule {
	var out []nlx.PolicyRule
	for _, name := range opened {
		out = append(out,
			nlx.PolicyRule{Priority: TransitPriority, Protocol: Protocol, In: name, Lookup: true, Table: unix.RT_TABLE_LOCAL},
			nlx.PolicyRule{Priority: TransitPriority, Protocol: Protocol, In: name, Lookup: true, Table: unix.RT_TABLE_MAIN, Grouped: true},
			nlx.PolicyRule{Priority: TransitPriority, Protocol: Protocol, In: name, Lookup: true, Table: unix.RT_TABLE_MAIN, Dst: subnet},
			nlx.PolicyRule{Priority: dropPriority, Protocol: Protocol, In: name})
	}
	return out
}

// TransitExceptions returns rules that exempt traffic from and to addrs from TransitRules, on all interfaces.
func TransitExceptions(addrs []netip.Prefix) (out []nlx.PolicyRule) {
	for _, p := range addrs {
		out = append(out,
			nlx.PolicyRule{Priority: TransitPriority, Protocol: Protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, Dst: p},
			nlx.PolicyRule{Priority: TransitPriority, Protocol: Protocol, Lookup: true, Table: unix.RT_TABLE_MAIN, Src: p})
	}
	return out
}

// SourceRules returns routing rules that make containers' replies follow the host's `ip rule from …` rules. Each of
// those rules gets a copy that matches a packet mark instead of the source address. SourceRoute explains why.
//
// The tables that the copies select have no routes to this node's subnets. Additional rules therefore come first, and
// look up those subnets in the main table:
//
//	 99: to SUBNET lookup main
//	100: from 192.168.7.1 lookup 7      (the host's)
//	100: fwmark 0x9a000000 lookup 7
func SourceRules(routes []SourceRoute, subnets []netip.Prefix) []nlx.PolicyRule {
	if len(routes) == 0 {
		return nil
	}
	var out, marked []nlx.PolicyRule
	first := routes[0].Rules[0].Priority
	for _, s := range routes {
		first = min(first, s.Rules[0].Priority)
		marked = append(marked, copies(s.Rules, s.Mark)...)
	}
	for _, subnet := range subnets {
		out = append(out, nlx.PolicyRule{Priority: max(first, 1) - 1, Protocol: Protocol, Dst: subnet, Lookup: true, Table: unix.RT_TABLE_MAIN})
	}
	return append(out, marked...)
}

// Diff returns the changes that make Stellar's routing rules equal to want. The caller must apply the additions first
// and then the removals, each in order, so that no rule is active without the rules that precede it.
func (h Host) Diff(want []nlx.PolicyRule) (add, remove []nlx.PolicyRule) {
	return h.diff(want, func(r nlx.PolicyRule) bool { return !IsExitTable(r.Table) })
}

// DiffExit is like Diff, for the rules of package exitroute.
func (h Host) DiffExit(want []nlx.PolicyRule) (add, remove []nlx.PolicyRule) {
	return h.diff(want, func(r nlx.PolicyRule) bool { return IsExitTable(r.Table) })
}

func (h Host) diff(want []nlx.PolicyRule, inScope func(nlx.PolicyRule) bool) (add, remove []nlx.PolicyRule) {
	wanted, have := map[nlx.PolicyRule]bool{}, map[nlx.PolicyRule]bool{}
	for _, r := range want {
		wanted[r] = true
	}
	for _, r := range slices.Backward(h.Rules) {
		surplus := !wanted[r] || have[r]
		if r.Protocol == Protocol && inScope(r) && surplus {
			remove = append(remove, r)
		}
		have[r] = true
	}
	for _, r := range want {
		if !have[r] {
			add, have[r] = append(add, r), true
		}
	}
	return add, remove
}
