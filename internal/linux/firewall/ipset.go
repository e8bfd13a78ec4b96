package firewall

import (
	"net/netip"
	"strings"
)

// ipsetEntry is an address that an ipset may contain.
type ipsetEntry struct {
	set  string
	addr netip.Addr
}

// ipsetMatches returns the matches for `--match-set name flags`. Only a lookup of the source address can be evaluated.
func ipsetMatches(name, flags string, negate bool) []match {
	switch {
	case flags == "src":
		return []match{{sourceSet: name, negate: negate}}
	case strings.HasPrefix(flags, "dst"):
		return []match{{}, {key: keyDestinationSet, negate: negate}}
	}
	return []match{{}}
}

// ResolveIPSets makes the rules that match on an ipset decidable for packets from the given sources. The listing of
// iptables lacks the sets' elements, so it calls contains once for each set and source. If contains fails, the match
// stays uncertain.
func (r *Ruleset) ResolveIPSets(sources []netip.Addr, contains func(set string, addr netip.Addr) (bool, error)) {
	r.ipsets = map[ipsetEntry]bool{}
	for set := range r.sourceSets() {
		for _, addr := range sources {
			if found, err := contains(set, addr); err == nil {
				r.ipsets[ipsetEntry{set, addr}] = found
			}
		}
	}
}

// sourceSets returns the names of the ipsets in which rules look up source addresses.
func (r Ruleset) sourceSets() map[string]bool {
	names := map[string]bool{}
	for _, c := range r.Chains {
		for _, rule := range c.Rules {
			for _, m := range rule.matches {
				if m.sourceSet != "" {
					names[m.sourceSet] = true
				}
			}
		}
	}
	return names
}

func (r Ruleset) matchIPSet(m match, source netip.Addr) outcome {
	found, known := r.ipsets[ipsetEntry{m.sourceSet, source}]
	switch {
	case !known:
		return doubtful
	case found != m.negate:
		return yes
	}
	return no
}
