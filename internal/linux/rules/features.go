package rules

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/feature"
)

// featureOf returns the kernel feature that an instruction requires in the given family. The second result is false if
// Keeper.Probe has no test for that feature. compileTable rejects such instructions, so that the probe always covers
// every feature in use.
func featureOf(family Family, instruction expr.Any) (f feature.Feature, known bool) {
	switch e := instruction.(type) {
	case *expr.Counter:
		return feature.Counter, true
	case *expr.NAT:
		return feature.NAT, true
	case *expr.Masq:
		return feature.Masquerade, true
	case *expr.Socket:
		return feature.Socket, true
	case *expr.Rt:
		return feature.ClampMSS, true
	case *expr.Fib:
		f, known = map[Family]feature.Feature{IPv4: feature.FibIPv4, IPv6: feature.FibIPv6}[family]
		return f, known
	case *expr.Reject:
		f, known = map[Family]feature.Feature{IPv4: feature.RejectIPv4, IPv6: feature.RejectIPv6}[family]
		return f, known
	case *expr.Ct:
		return conntrackFeature(e.Key), family != Bridge
	case *expr.Notrack:
		return feature.Conntrack, family != Bridge
	case *expr.Meta:
		if family == Bridge {
			return feature.BridgeMeta, true
		}
	}
	return familyFeature(family), true
}

func conntrackFeature(key expr.CtKey) feature.Feature {
	switch key {
	case expr.CtKeyLABELS:
		return feature.Labels
	case expr.CtKeyZONE:
		return feature.Zones
	}
	return feature.Conntrack
}

func familyFeature(family Family) feature.Feature {
	switch family {
	case ARP:
		return feature.ARPFamily
	case Bridge:
		return feature.BridgeFamily
	}
	return feature.IPFamilies
}

// featuresOf returns the kernel features that compiled tables use.
func featuresOf(tables ...Table) map[feature.Feature]bool {
	used := map[feature.Feature]bool{}
	for _, table := range tables {
		used[familyFeature(table.Family)] = true
		for _, chain := range table.Chains {
			if chain.Type == NAT {
				used[feature.NATChain] = true
			}
			for _, rule := range chain.Rules {
				for _, instruction := range rule.code {
					f, _ := featureOf(table.Family, instruction)
					used[f] = true
				}
			}
		}
	}
	if used[feature.Labels] || used[feature.Zones] {
		used[feature.Conntrack] = true
	}
	return used
}

// trial tests whether the kernel supports one nftables feature. Its table uses the feature, so a kernel without support
// refuses the table.
type trial struct {
	feature feature.Feature
	table   Table
}

// trials returns a trial for each feature of nftables. Each trial uses only its own feature and the features of earlier
// trials.
func trials() []trial {
	address := netip.IPv4Unspecified()
	base := func(family Family, chainType ChainType, hook Hook) Table {
		return Table{Family: family, Chains: []Chain{{Name: "base", Type: chainType, Hook: hook}}}
	}
	return []trial{
		{feature.IPFamilies, coreTable()},
		{feature.ARPFamily, base(ARP, Filter, ARPInput)},
		{feature.BridgeFamily, base(Bridge, Filter, Input)},
		{feature.BridgeMeta, trialTable(Bridge, CarriesIP())},
		{feature.Counter, trialTable(IPv4, Count())},
		{feature.Conntrack, trialTable(IPv4, ConnState.Has(StateNew), ConnStatus.Has(StatusTranslated), ConnDirection.Is(0), connection(expr.CtKeyPROTOCOL, 1).Is(unix.IPPROTO_TCP))},
		{feature.Labels, trialTable(IPv4, HasLabel(0), SetLabel(0))},
		{feature.Zones, trialTable(IPv4, InZone(1), SetZone(1), Untrack())},
		{feature.NATChain, base(INet, NAT, Postrouting)},
		{feature.NAT, trialTable(IPv4, SendToAddr(address), SendAs(address))},
		{feature.Masquerade, trialTable(IPv4, Masquerade())},
		{feature.FibIPv4, trialTable(IPv4, FromHost(), NotToHost(), NoRoute(), NoReversePath())},
		{feature.FibIPv6, trialTable(IPv6, NotToHost(), NoRoute())},
		{feature.RejectIPv4, trialTable(IPv4, Reset(), Refuse())},
		{feature.RejectIPv6, trialTable(IPv6, Reset(), Refuse())},
		{feature.Socket, trialTable(IPv4, HasSocket(), HasWildcardSocket())},
		{feature.ClampMSS, trialTable(IPv4, ClampMSS())},
	}
}

// trialTable has one rule for each expression. No packet enters its chain.
func trialTable(family Family, expressions ...Expr) Table {
	chain := Chain{Name: "trial"}
	for _, e := range expressions {
		chain.Rules = append(chain.Rules, NewRule("trial", e))
	}
	return Table{Family: family, Chains: []Chain{chain}}
}

// coreTable returns a table that tests the kernel's basic nftables support. The table uses the expressions, set types
// and chain types that are built into the nf_tables module.
func coreTable() Table {
	table := trialTable(INet,
		slices.Concat(IsIP(), FromEthernet(), ToLinkType(unix.ARPHRD_ETHER), NotForHost(), InGroup.Has(1), OutGroup.Has(1), DestPort.Between(1, 2), SetMark(1), Accept()),
		In("names", InName, OutName), In("ranges", Source, Protocol), Refresh("recent", Source))
	table.Sets = []Set{
		{Name: "names", Key: []Type{Ifname, Ifname}},
		{Name: "ranges", Key: []Type{IPv4Addr, Protocols}, Ranges: true},
		{Name: "recent", Key: []Type{IPv4Addr}, Timeout: time.Second},
	}
	table.Chains = append(table.Chains, Chain{Name: "base", Type: Route, Hook: Output})
	return table
}
