package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// AllowFrom lists the sources outside the cluster that may connect to a network's containers. ParseAllowFrom returns
// the canonical form, which is either a keyword or a comma-separated list of sorted, merged IPv4 prefixes. The list may
// begin with AllowPrivate.
type AllowFrom string

// The keywords of an AllowFrom.
const (
	AllowAny     AllowFrom = "any"
	AllowPrivate AllowFrom = "private" // RFC 1918, shared (RFC 6598) and link-local addresses
	AllowNone    AllowFrom = "none"
)

// AllowFromLevel is the Level that introduced AllowFrom.
const AllowFromLevel = 3

// MaxAllowFrom is the maximum number of prefixes in an AllowFrom, after merging.
const MaxAllowFrom = 64

// maxAllowFromText bounds the input of ParseAllowFrom, in bytes.
const maxAllowFromText = 4096

func privatePrefixes() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("169.254.0.0/16"),
		netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	}
}

// ParseAllowFrom returns the canonical form of a list of keywords, IPv4 prefixes and IPv4
// addresses, separated by commas or spaces. Case does not matter. An error wraps ErrInvalid.
//
// The canonical form must never change, because stored log entries and snapshots are validated against it.
func ParseAllowFrom(text string) (AllowFrom, error) {
	if len(text) > maxAllowFromText {
		return "", fmt.Errorf("%w: list of sources is too long: %d bytes (maximum %d)", ErrInvalid, len(text), maxAllowFromText)
	}
	words := slices.Compact(strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return r == ',' || unicode.IsSpace(r) }))
	if len(words) == 0 {
		return "", fmt.Errorf("%w: no source: use none, private, any or IPv4 prefixes", ErrInvalid)
	}
	var prefixes []netip.Prefix
	private := false
	for _, word := range words {
		switch keyword := AllowFrom(word); keyword {
		case AllowAny, AllowNone:
			if len(words) > 1 {
				return "", fmt.Errorf("%w: %s cannot be combined with other sources", ErrInvalid, word)
			}
			return keyword, nil
		case AllowPrivate:
			private = true
		default:
			p, err := parseSource(word)
			if err != nil {
				return "", err
			}
			prefixes = append(prefixes, p)
		}
	}
	return joinSources(private, prefixes)
}

func parseSource(word string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(word)
	if addr, notAddr := netip.ParseAddr(word); notAddr == nil {
		p, err = addrPrefix(addr), nil
	}
	switch {
	case err != nil:
		return p, fmt.Errorf("%w: use none, private, any or IPv4 prefixes such as 192.0.2.0/24 as a source, not %.48q", ErrInvalid, word)
	case !p.Addr().Is4():
		return p, fmt.Errorf("%w: source %s is IPv6: outside hosts reach containers over IPv4 only, so give an IPv4 prefix", ErrInvalid, p)
	case p != p.Masked():
		return p, fmt.Errorf("%w: source %s has host bits set: use %s for the network or %s for the host", ErrInvalid, p, p.Masked(), p.Addr())
	case p.Addr().IsUnspecified() && p.IsSingleIP():
		return p, fmt.Errorf("%w: source %s matches no host: use any or none", ErrInvalid, word)
	}
	return p, nil
}

func joinSources(private bool, prefixes []netip.Prefix) (AllowFrom, error) {
	var words []string
	prefixes = mergePrefixes(prefixes)
	if private {
		words = append(words, string(AllowPrivate))
		prefixes = slices.DeleteFunc(prefixes, AllowPrivate.covers)
	}
	if len(prefixes) > MaxAllowFrom {
		return "", fmt.Errorf("%w: too many source prefixes: %d (maximum %d)", ErrInvalid, len(prefixes), MaxAllowFrom)
	}
	for _, p := range prefixes {
		if p.Bits() == 0 {
			return AllowAny, nil
		}
		words = append(words, p.String())
	}
	return AllowFrom(strings.Join(words, ",")), nil
}

// mergePrefixes returns the shortest sorted list with the same addresses. It reorders its argument.
func mergePrefixes(prefixes []netip.Prefix) (merged []netip.Prefix) {
	slices.SortFunc(prefixes, func(a, b netip.Prefix) int {
		if c := a.Addr().Compare(b.Addr()); c != 0 {
			return c
		}
		return a.Bits() - b.Bits()
	})
	for _, p := range prefixes {
		if len(merged) > 0 && merged[len(merged)-1].Overlaps(p) {
			continue
		}
		for len(merged) > 0 {
			last := merged[len(merged)-1]
			parent := netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked()
			if last.Bits() != p.Bits() || !parent.Contains(last.Addr()) {
				break
			}
			merged, p = merged[:len(merged)-1], parent
		}
		merged = append(merged, p)
	}
	return merged
}

// Prefixes returns the allowed sources, sorted and without overlap. The empty AllowFrom stands
// for AllowAny. A malformed word allows nothing.
func (a AllowFrom) Prefixes() []netip.Prefix {
	if a == "" || a == AllowAny {
		return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0)}
	}
	var prefixes []netip.Prefix
	for word := range strings.SplitSeq(string(a), ",") {
		if AllowFrom(word) == AllowPrivate {
			prefixes = append(prefixes, privatePrefixes()...)
		} else if p, err := parseSource(word); err == nil {
			prefixes = append(prefixes, p)
		}
	}
	return mergePrefixes(prefixes)
}

// Contains reports whether addr is an allowed source.
func (a AllowFrom) Contains(addr netip.Addr) bool { return a.covers(addrPrefix(addr.Unmap())) }

// covers reports whether all addresses of p are allowed sources.
func (a AllowFrom) covers(p netip.Prefix) bool {
	return slices.ContainsFunc(a.Prefixes(), func(q netip.Prefix) bool { return q.Bits() <= p.Bits() && q.Overlaps(p) })
}

// WiderThan reports whether a allows a source that other does not.
func (a AllowFrom) WiderThan(other AllowFrom) bool {
	return slices.ContainsFunc(a.Prefixes(), func(p netip.Prefix) bool { return !other.covers(p) })
}

// validate accepts the canonical form and the empty AllowFrom. An error wraps ErrInvalid.
func (a AllowFrom) validate() error {
	if a == "" {
		return nil
	}
	canonical, err := ParseAllowFrom(string(a))
	if err == nil && canonical != a {
		return fmt.Errorf("%w: sources are not in their canonical form, %s", ErrInvalid, canonical)
	}
	return err
}

// AllowFrom returns the allowed sources of a network: AllowAny if none were ever set.
func (s *State) AllowFrom(network string) AllowFrom {
	if a, ok := s.allowFrom.get(network); ok {
		return a
	}
	return AllowAny
}

// sameAllowFrom reports whether a is empty or equals the network's allowed sources. It is used when a command creates a
// network that already exists.
func (s *State) sameAllowFrom(network string, a AllowFrom) bool {
	return a == "" || a == s.AllowFrom(network)
}

// putAllowFrom stores a network's allowed sources, and reports whether they changed. It ignores an empty value. It
// stores AllowAny explicitly, so that a restore can distinguish that value from "never set". The caller emits
// NetworkPut.
func (t *tx) putAllowFrom(network string, a AllowFrom) bool {
	if old, _ := t.allowFrom.get(network); a == "" || a == old {
		return false
	}
	t.allowFrom.set(network, a)
	t.changed(object{kindAllowFrom, network})
	return true
}

func (t *tables) checkAllowFrom() error {
	for name, a := range t.allowFrom.all() {
		if _, ok := t.networks.get(name); !ok || a == "" || a.validate() != nil || t.cluster.Level < AllowFromLevel {
			return fmt.Errorf("allowed sources of network %q at level %d: %.50q", name, t.cluster.Level, a)
		}
	}
	return nil
}
