package netsetup

import (
	"net/netip"
	"reflect"
	"slices"
)

// isolation records the outcome of the last attempt to install the firewall rules that separate the networks.
type isolation struct {
	wanted *networkList
	active *networkList          // what the kernel isolates
	err    error                 // why the kernel has other rules than wanted
	failed map[netip.Prefix]bool // named networks whose endpoints the kernel's rules would not confine
}

// fallback tries stricter rulesets after the kernel has rejected the rules for wanted. It tries, in order:
//   - wanted without its new grants;
//   - wanted without its new grants and new networks;
//   - wanted without any grants.
//
// It returns the first list that the kernel accepts. If all three fail, it returns have, which stays in effect.
func fallback(wanted, have *networkList, write func(*networkList) error) *networkList {
	kept := slices.DeleteFunc(slices.Clone(wanted.grants), func(g Grant) bool { return !have.allows(g) })
	known := slices.DeleteFunc(slices.Clone(wanted.named()), func(w localNetwork) bool { return !have.hasPrefix(w.Prefix) })
	current := have.describe()
	for _, r := range []*networkList{wanted.with(wanted.named(), kept), wanted.with(known, kept), wanted.with(wanted.named(), nil)} {
		if !r.needsIsolation() {
			continue
		}
		if reflect.DeepEqual(r.describe(), current) || !r.equal(wanted) && write(r) == nil {
			return r
		}
	}
	return have
}

// unconfined returns the wanted networks that the active rules do not isolate correctly. Such a network is missing, has
// outdated properties or prefixes, or still has a revoked grant.
func unconfined(wanted, active *networkList) map[netip.Prefix]bool {
	failed := map[netip.Prefix]bool{}
	for _, w := range wanted.named() {
		have := active.of(w.Prefix.Addr())
		have.Name, have.PartOf, have.NoDocker, have.NoGuests = w.Name, w.PartOf, w.NoDocker, w.NoGuests // The isolation rules do not use these fields.
		joined := slices.ContainsFunc(active.allPrefixes[w.Prefix], func(p netip.Prefix) bool { return !wanted.joins(w.Prefix, p) })
		if have != w || joined {
			failed[w.Prefix] = true
		}
	}
	for _, g := range active.grants {
		if !wanted.allows(g) {
			failed[g.From], failed[g.To] = true, true
		}
	}
	delete(failed, wanted.clusterRange()) // The default network stays usable. Only the grant's other network fails.
	return failed
}

// allows reports whether r has the grant or a wider one.
func (r *networkList) allows(g Grant) bool {
	return slices.ContainsFunc([]Grant{g, {g.From, g.To, g.Protocol, 0}, {From: g.From, To: g.To}}, func(g Grant) bool {
		_, found := slices.BinarySearchFunc(r.grants, g, compareGrants)
		return found
	})
}
