package rules

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
)

// When IPv6 is on, each rule is compiled a second time to produce its IPv6 counterpart. Each IPv4 address in rules and
// set elements is mapped into the cluster's IPv6 prefix.
//
// For a table of the family IPv4, the counterparts go into a generated IPv6 table. If the caller has also supplied an
// IPv6 table, the generated table takes its place.
//
// A table of the family Bridge or INet handles both IP versions, so each counterpart directly follows its original
// rule. In these tables, only rules that depend on the IP version get a counterpart.
//
// A rule applies to both IP versions unless it uses Only, is in a table with IPv4Only, or contains an IPv6 address.
// Compilation fails if a rule cannot be translated.

// IPv6Comment is appended to the comment of each generated IPv6 rule in the families Bridge and INet.
const IPv6Comment = " (IPv6)"

var errNoCounterpart = errors.New("it reads the IPv4 header and has no IPv6 counterpart")

var errNotProbed = errors.New("it needs a kernel module that the probe does not try")

// IPv6Set returns the name of a set's IPv6 counterpart.
func IPv6Set(name string) string { return name + "6" }

// builder compiles one rule for one IP version.
type builder struct {
	table  Table
	prefix ula.Prefix // zero if the compiled table handles no IPv6
	ipv6   bool

	code     []expr.Any
	sets     []string // the sets whose IPv6 counterparts the code uses
	specific bool     // the code depends on the IP version
	omit     bool     // the rule is not for this version
	err      error
}

func (b *builder) emit(code ...expr.Any) { b.code = append(b.code, code...) }

func (b *builder) run(e Expr) {
	for _, t := range e {
		t(b)
	}
}

// pick returns v6 if b is compiling for IPv6, and v4 otherwise. It also notes that the rule depends on the IP version.
func pick[T any](b *builder, v4, v6 T) T {
	b.specific = true
	if b.ipv6 {
		return v6
	}
	return v4
}

func (b *builder) needIPv4() { b.err = pick(b, nil, errNoCounterpart) }

// addr returns the address to use in the rule that b is compiling. When b compiles for IPv6, an IPv4 address is mapped
// into the cluster's IPv6 prefix. An IPv6 address is returned unchanged, and marks the rule as IPv6-only.
func (b *builder) addr(a netip.Addr) netip.Addr {
	if a.Is6() {
		b.run(Only(IPv6))
		return a
	}
	return pick(b, a, b.prefix.Addr(a))
}

// subnet is like addr, but converts a prefix.
func (b *builder) subnet(p netip.Prefix) netip.Prefix {
	if p.Addr().Is6() {
		b.run(Only(IPv6))
		return p
	}
	return pick(b, p, b.prefix.Subnet(p))
}

// setName returns the name by which the compiled rule refers to a set. An IPv6 rule normally uses the set's IPv6
// counterpart, such as "peers6" for "peers". In a Bridge or INet table, a set without addresses serves both IP versions
// and keeps its name.
func (b *builder) setName(name string) string {
	i := slices.IndexFunc(b.table.Sets, func(s Set) bool { return s.Name == name })
	if i < 0 || b.table.Family != IPv4 && !slices.Contains(slices.Concat(b.table.Sets[i].Key, b.table.Sets[i].Value), IPv4Addr) {
		return name
	}
	b.sets = append(b.sets, name)
	return pick(b, name, IPv6Set(name))
}

// compile translates the tables' rules into nftables instructions. If prefix is valid, it also generates IPv6 rules.
func compile(tables []Table, prefix ula.Prefix) (out []Table, err error) {
	dual := func(t Table) bool { return prefix.IsValid() && !t.IPv4Only && t.Family != IPv6 }
	generated := slices.ContainsFunc(tables, func(t Table) bool { return t.Family == IPv4 && dual(t) })
	add := func(t Table, family Family, prefix ula.Prefix) {
		compiled, failed := compileTable(t, family, prefix)
		out, err = append(out, compiled), errors.Join(err, failed)
	}
	for _, t := range tables {
		switch {
		case t.Family == IPv6 && generated:
		case !dual(t):
			add(t, t.Family, ula.Prefix{})
		case t.Family == IPv4:
			add(t, IPv4, ula.Prefix{})
			add(t, IPv6, prefix)
		default:
			add(t, t.Family, prefix)
		}
	}
	return out, err
}

// compileTable compiles t into one kernel table of the given family. There are three cases:
//
//	family == t.Family, zero prefix:   only the original rules
//	family == t.Family, valid prefix:  the original rules and their IPv6 counterparts
//	family != t.Family, valid prefix:  only the IPv6 counterparts
//
// A base chain is omitted if all of its rules are left out.
func compileTable(t Table, family Family, prefix ula.Prefix) (Table, error) {
	out, own := Table{Family: family}, family == t.Family
	used := map[string]bool{}
	for _, ch := range t.Chains {
		if ch.Only != 0 && ch.Only != family {
			continue
		}
		source := ch.Rules
		ch.Rules = nil
		for _, r := range source {
			b := builder{table: t, prefix: prefix, ipv6: t.Family == IPv6}
			b.run(r.Expr)
			if own && !b.omit {
				ch.Rules = append(ch.Rules, Rule{Comment: r.Comment, code: b.code})
			}
			if !prefix.IsValid() || own && !b.specific {
				continue
			}
			b = builder{table: t, prefix: prefix, ipv6: true}
			b.run(r.Expr)
			if b.omit {
				continue
			}
			if b.err != nil {
				return out, fmt.Errorf("rule %q: %w", r.Comment, b.err)
			}
			if own {
				r.Comment += IPv6Comment
			}
			ch.Rules = append(ch.Rules, Rule{Comment: r.Comment, code: b.code})
			for _, name := range b.sets {
				used[name] = true
			}
		}
		if err := requireProbed(family, ch.Rules); err != nil {
			return out, err
		}
		if ch.Type == "" || len(ch.Rules) > 0 || len(source) == 0 {
			out.Chains = append(out.Chains, ch)
		}
	}
	for _, s := range t.Sets {
		if own {
			out.Sets = append(out.Sets, s)
		}
		if used[s.Name] {
			out.Sets = append(out.Sets, Set{Name: IPv6Set(s.Name), Key: ipv6Types(s.Key), Value: ipv6Types(s.Value), Ranges: s.Ranges})
		}
	}
	return out, nil
}

// requireProbed checks that the compiled rules use only kernel features that Keeper.Probe tests, and returns
// errNotProbed otherwise. Without this check, a kernel could pass the probe and still refuse the rules.
func requireProbed(family Family, compiled []Rule) error {
	for _, rule := range compiled {
		for _, instruction := range rule.code {
			if _, known := featureOf(family, instruction); !known {
				return fmt.Errorf("rule %q: %w", rule.Comment, errNotProbed)
			}
		}
	}
	return nil
}

func ipv6Types(types []Type) []Type {
	types = slices.Clone(types)
	for i, t := range types {
		if t == IPv4Addr {
			types[i] = nftables.TypeIP6Addr
		}
	}
	return types
}

// findSet looks up a set by name in the given tables. It also returns the family of the table that declares the set.
func findSet(tables []Table, name string) (_ Set, _ Family, found bool) {
	for _, t := range tables {
		if i := slices.IndexFunc(t.Sets, func(s Set) bool { return s.Name == name }); i >= 0 {
			return t.Sets[i], t.Family, true
		}
	}
	return Set{}, 0, false
}

// derived reports whether s has an IPv6 version that is filled automatically from the IPv4 elements. It also returns
// the family of the table that holds the IPv6 set.
func derived(s Set, source, compiled []Table) (Family, bool) {
	_, _, given := findSet(source, IPv6Set(s.Name))
	_, family, found := findSet(compiled, IPv6Set(s.Name))
	return family, found && !given && !s.PerFamily
}

// withCounterparts returns the given set elements together with their generated IPv6 counterparts.
func withCounterparts(elements Elements, source, compiled []Table, prefix ula.Prefix) Elements {
	if !prefix.IsValid() {
		return elements
	}
	out := make(Elements)
	maps.Copy(out, elements)
	for _, t := range source {
		for _, s := range t.Sets {
			if _, ok := derived(s, source, compiled); ok {
				out[IPv6Set(s.Name)] = s.mapElements(elements[s.Name], prefix)
			}
		}
	}
	return out
}

func (s Set) mapElements(elements map[string]string, prefix ula.Prefix) map[string]string {
	out := make(map[string]string, len(elements))
	for key, value := range elements {
		out[s.mapKey(key, prefix)] = mapFields(s.Value, value, prefix)
	}
	return out
}

func (s Set) mapKey(key string, prefix ula.Prefix) string {
	if !s.Ranges {
		return mapFields(s.Key, key, prefix)
	}
	first, last := SplitRange(key)
	return RangeKey(mapFields(s.Key, first, prefix), mapFields(s.Key, last, prefix))
}

// mapFields converts a set key or value to IPv6. It maps addresses into prefix, and swaps ICMP with ICMPv6.
func mapFields(types []Type, data string, prefix ula.Prefix) string {
	var out []byte
	for _, t := range types {
		size := min(len(data), (int(t.Bytes)+3)&^3)
		field := []byte(data[:size])
		data = data[size:]
		isProtocol := t == Protocols && size > 0
		switch {
		case t == IPv4Addr && size == 4:
			field = prefix.Addr(netip.AddrFrom4([4]byte(field))).AsSlice()
		case isProtocol && (field[0] == unix.IPPROTO_ICMP || field[0] == unix.IPPROTO_ICMPV6):
			field[0] ^= unix.IPPROTO_ICMP ^ unix.IPPROTO_ICMPV6 // swapped, so that no two elements collide
		}
		out = append(out, field...)
	}
	return string(out)
}
