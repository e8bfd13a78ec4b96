package firewall

import (
	"encoding/binary"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// clause is a firewall rule in a normalized form that allows comparisons. Named sets are replaced by their elements. A
// rule with a verdict map or a concatenation becomes several clauses, one per element.
type clause struct {
	index   int // the index of the rule in its chain
	matches []match
	verdict verdict
	// shape is the rule's text without addresses, interfaces, comment and counters. This package cannot parse every
	// option of a rule, so it compares unknown options through this text.
	shape string
}

var notInShape = regexp.MustCompile(`(^| )(` +
	`(! )?(-s|-d|--src-range|--dst-range|-i|-o) \S+|-m iprange|-m comment --comment ("(\\.|[^"])*"|\S+)|` +
	`(ip [sd]addr|[io]ifname) (!= )?(\{[^}]*\}|\S+)|comment "[^"]*"|counter packets \d+ bytes \d+)`)

func clausesOf(c *Chain) (clauses []clause) {
	for i, r := range c.Rules {
		whole := clause{index: i, verdict: r.verdict, shape: strings.TrimSpace(notInShape.ReplaceAllString(r.Text, ""))}
		if !r.vmap {
			clauses = append(clauses, whole.expand(c, r.matches)...)
			continue
		}
		for _, e := range slices.Concat(r.lookup.entries, c.maps[r.lookup.name]) {
			whole.verdict = e.verdict
			clauses = append(clauses, whole.expand(c, append(slices.Clone(r.matches), r.lookup.match(e)))...)
		}
	}
	return clauses
}

// expand adds the matches to a copy of c, and replaces named sets with their elements. The result is usually one
// clause. A concatenation, such as "ip saddr . tcp dport {...}", yields one clause per set element.
func (c clause) expand(chain *Chain, matches []match) (clauses []clause) {
	if len(matches) == 0 {
		return []clause{c}
	}
	m, remaining := matches[0], matches[1:]
	m.values = chain.resolve(m.values)
	if m.parts == nil || m.negate {
		// A negated concatenation, such as "ip saddr . tcp dport != {...}", is not expanded. Its m.key is empty, so
		// comparisons treat it like a match that this package cannot parse.
		m.parts = nil
		c.matches = append(slices.Clone(c.matches), m)
		return c.expand(chain, remaining)
	}
	for _, element := range m.values {
		if element.parts == nil || len(*element.parts) != len(m.parts) {
			continue
		}
		parts := slices.Clone(m.parts)
		for i := range parts {
			parts[i].values = (*element.parts)[i : i+1]
		}
		clauses = append(clauses, c.expand(chain, append(parts, remaining...))...)
	}
	return clauses
}

// resolve replaces each reference to a named set by the set's elements.
func (c *Chain) resolve(values []value) (resolved []value) {
	for _, v := range values {
		if name, isSet := strings.CutPrefix(v.word, "@"); isSet {
			resolved = append(resolved, c.sets[name]...)
		} else {
			resolved = append(resolved, v)
		}
	}
	return resolved
}

// isFinal reports whether the clause's verdict ends the evaluation of the chain for a matching packet.
func (c clause) isFinal() bool { return c.verdict.kind != "" && c.verdict.kind != "jump" }

func (c clause) denies() bool { return c.verdict.kind == "drop" || c.verdict.kind == "reject" }

// hasEffectOf reports whether two clauses do the same to the packets that they match.
func (c clause) hasEffectOf(other clause) bool {
	switch c.verdict.kind {
	case "drop", "reject":
		return other.denies()
	case "accept", "return", "jump", "goto":
		return c.verdict == other.verdict
	}
	return c.shape == other.shape
}

func (c clause) namesAddress() bool {
	return slices.ContainsFunc(c.matches, func(m match) bool { return m.key == sides[0].address || m.key == sides[1].address })
}

// subsumes reports whether every packet that matches the other clause is certain to match c too.
func (c clause) subsumes(other clause) bool {
	for _, m := range c.matches {
		if !m.isExact() && c.shape != other.shape {
			return false
		}
		if m.isExact() && !slices.ContainsFunc(other.matches, m.follows) {
			return false
		}
	}
	return true
}

// intersects reports whether some packet may match both clauses.
func (c clause) intersects(other clause) bool {
	for _, m := range c.matches {
		opposite := m
		opposite.negate = !m.negate
		if m.isExact() && slices.ContainsFunc(other.matches, opposite.follows) {
			return false
		}
	}
	return true
}

// isExact reports whether the match is fully described by its key and values, so that it can be compared with other
// matches.
func (m match) isExact() bool {
	return !slices.Contains([]string{"", keyDestinationSet, keyRate, keyFirstPacket}, m.key)
}

// follows reports whether each packet that satisfies the premise satisfies m.
func (m match) follows(premise match) bool {
	switch {
	case m.key != premise.key:
		return false
	case !m.negate && !premise.negate:
		return containsAll(m.values, premise.values)
	case m.negate && premise.negate:
		return containsAll(premise.values, m.values)
	case m.negate:
		return !slices.ContainsFunc(premise.values, m.overlaps)
	}
	return false
}

func containsAll(outer, inner []value) bool {
	for _, v := range inner {
		if !slices.ContainsFunc(outer, func(o value) bool { return o.contains(v) }) {
			return false
		}
	}
	return true
}

// contains reports whether one of the match's values contains v. It ignores m.negate.
func (m match) contains(v value) bool { return containsAll(m.values, []value{v}) }

// overlaps reports whether one of the match's values overlaps v. It ignores m.negate.
func (m match) overlaps(v value) bool { return slices.ContainsFunc(m.values, v.overlaps) }

func (v value) contains(other value) bool {
	first, last := other.bounds()
	if !first.IsValid() {
		return v == other || v.equals(other)
	}
	return v.equals(value{lo: first, hi: first}) && v.equals(value{lo: last, hi: last})
}

func (v value) overlaps(other value) bool {
	return v.contains(other.lowest()) || other.contains(v.lowest())
}

// lowest returns the first element of an address range or port range. Any other value is returned unchanged.
func (v value) lowest() value {
	if first, _ := v.bounds(); first.IsValid() {
		return value{lo: first, hi: first}
	}
	if _, _, isRange := numbers(v.word); isRange {
		v.word, _, _ = strings.Cut(v.word, "-")
	}
	return v
}

// bounds returns the first and the last address of an IPv4 prefix or of a range. They are invalid for other values.
func (v value) bounds() (first, last netip.Addr) {
	if !v.block.Addr().Is4() {
		return v.lo, v.hi
	}
	first = v.block.Masked().Addr()
	bytes := first.As4()
	binary.BigEndian.PutUint32(bytes[:], binary.BigEndian.Uint32(bytes[:])|^uint32(0)>>v.block.Bits())
	return first, netip.AddrFrom4(bytes)
}
