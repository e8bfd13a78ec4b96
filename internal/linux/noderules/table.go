package noderules

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/linux/rules"
)

// table collects the sets and chains of one family. Declaring a set or a regular chain a second time has no effect,
// so several checks can share it.
type table struct {
	family        rules.Family
	sets          []rules.Set
	base, regular []rules.Chain
	elements      rules.Elements // All tables of a ruleset share this map.
}

func newTable(family rules.Family, elements rules.Elements) *table {
	return &table{family: family, elements: elements}
}

func (t *table) finish() rules.Table {
	return rules.Table{Family: t.family, Sets: t.sets, Chains: slices.Concat(t.base, t.regular)}
}

// filter adds a base chain with the rules of the checks, unless there are no rules.
func (t *table) filter(name string, hook rules.Hook, priority rules.Priority, checks ...[]rules.Rule) {
	t.addBase(rules.Chain{Name: name, Type: rules.Filter, Hook: hook, Priority: priority, Rules: slices.Concat(checks...)})
}

// nat is like filter, but adds a NAT chain. Only the first packet of a connection passes such a chain.
func (t *table) nat(name string, hook rules.Hook, priority rules.Priority, checks ...[]rules.Rule) {
	t.addBase(rules.Chain{Name: name, Type: rules.NAT, Hook: hook, Priority: priority, Rules: slices.Concat(checks...)})
}

func (t *table) addBase(chain rules.Chain) {
	if len(chain.Rules) > 0 {
		t.base = append(t.base, chain)
	}
}

// chain declares a regular chain for both IP versions, and returns its name.
func (t *table) chain(name string, list ...rules.Rule) string {
	return t.addRegular(rules.Chain{Name: name, Rules: list})
}

// ipv4Chain declares a regular chain that has no IPv6 counterpart, and returns its name.
func (t *table) ipv4Chain(name string, list ...rules.Rule) string {
	if t.family == rules.Bridge { // A bridge table has the rules of both IP versions in the same chains.
		return t.chain(name, ipv4Only(list...)...)
	}
	return t.addRegular(rules.Chain{Name: name, Rules: list, Only: rules.IPv4})
}

// jumpIPv4 declares a chain with ipv4Chain, and returns the statement that jumps to it.
func (t *table) jumpIPv4(name string, list ...rules.Rule) rules.Expr {
	return slices.Concat(rules.Only(rules.IPv4), rules.Jump(t.ipv4Chain(name, list...)))
}

func (t *table) addRegular(chain rules.Chain) string {
	if !slices.ContainsFunc(t.regular, func(c rules.Chain) bool { return c.Name == chain.Name }) {
		t.regular = append(t.regular, chain)
	}
	return chain.Name
}

// set declares a set or a map, and returns its elements for the caller to fill.
func (t *table) set(s rules.Set) map[string]string {
	if _, declared := t.elements[s.Name]; !declared {
		t.sets, t.elements[s.Name] = append(t.sets, s), map[string]string{}
	}
	return t.elements[s.Name]
}

// addressSet declares a set of addresses, and returns its name.
func (t *table) addressSet(name string, addrs []netip.Addr) string {
	keys := t.set(rules.Set{Name: name, Key: []rules.Type{rules.IPv4Addr}})
	for _, a := range addrs {
		keys[string(a.AsSlice())] = ""
	}
	return name
}

// rangeSet declares a set of address ranges, which must not overlap, and returns its name.
func (t *table) rangeSet(name string, spans []span) string {
	keys := t.set(rules.Set{Name: name, Key: []rules.Type{rules.IPv4Addr}, Ranges: true})
	for _, s := range spans {
		keys[joinSpans(s)] = ""
	}
	return name
}

// interfaceSet declares a set of interface names, and returns its name.
func (t *table) interfaceSet(name string, interfaces []string) string {
	keys := t.set(rules.Set{Name: name, Key: []rules.Type{rules.Ifname}, PerFamily: true})
	for _, ifname := range interfaces {
		keys[string(rules.Name(ifname))] = ""
	}
	return name
}
