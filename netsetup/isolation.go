package netsetup

import (
	"net/netip"
	"reflect"
	"slices"
)

// isolation is the result of the last attempt to write the rules between networks.
type isolation struct {
	wanted *realms
	err    error                 // why the kernel has other rules than wanted
	failed map[netip.Prefix]bool // networks whose endpoints the kernel's rules would not confine
}

// fallback returns the networks and grants that are in force after the kernel has refused wanted
// and kept have. It writes the first of these that the kernel takes: no new grants; no new
// networks either; no grants at all. Each allows less than wanted. If none is taken, have stays.
func fallback(wanted, have *realms, subnet netip.Prefix, write func(*realms) error) *realms {
	kept := slices.DeleteFunc(slices.Clone(wanted.grants), func(g Grant) bool { return !have.allows(g) })
	known := slices.DeleteFunc(slices.Clone(wanted.all), func(w Realm) bool { return !have.names(w.Prefix) })
	current := have.elements(subnet)
	for _, r := range []*realms{wanted.with(wanted.all, kept), wanted.with(known, kept), wanted.with(wanted.all, nil)} {
		if len(r.all) == 0 {
			continue
		}
		if reflect.DeepEqual(r.elements(subnet), current) || !r.equal(wanted) && write(r) == nil {
			return r
		}
	}
	return have
}

// unconfined returns the wanted networks that built lacks, has with other properties, or joins
// to another network by a grant that was revoked.
func unconfined(wanted, built *realms) map[netip.Prefix]bool {
	failed := map[netip.Prefix]bool{}
	for _, w := range wanted.all {
		have, _ := built.of(w.Prefix.Addr())
		if have.Name = w.Name; have != w { // the kernel keeps no names
			failed[w.Prefix] = true
		}
	}
	for _, g := range built.grants {
		if !wanted.allows(g) {
			failed[g.From], failed[g.To] = true, true
		}
	}
	return failed
}

// allows reports whether r has the grant or a wider one.
func (r *realms) allows(g Grant) bool {
	return slices.ContainsFunc([]Grant{g, {g.From, g.To, g.Protocol, 0}, {From: g.From, To: g.To}}, func(g Grant) bool {
		_, found := slices.BinarySearchFunc(r.grants, g, compareGrants)
		return found
	})
}
