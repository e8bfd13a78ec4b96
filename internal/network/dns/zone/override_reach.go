package zone

import (
	"net/netip"
	"slices"
	"strings"
)

// An override applies only to the containers whose networks and grants let them reach its target. The other containers
// keep the public answer. All functions of this file need z locked.

// appliesTo reports whether a client gets an override's records. Laptops and phones always do.
func (z *Zone) appliesTo(records []Record, v view) bool {
	if z.isLaptop(v.client) {
		return true
	}
	for range MaxChain {
		target := records[0].Target
		if target == "" {
			return slices.ContainsFunc(records, func(r Record) bool { return z.reachesAddr(r.Addr, v) })
		}
		if records[0].isPinned() {
			return z.reachesPinned(&records[0], &v)
		}
		next, reached := z.followTarget(target, v)
		if len(next) == 0 {
			return reached
		}
		records = next
	}
	return true // The targets form a loop, so the answer is empty.
}

// followTarget returns the records that a target names. If it names none, reached says whether the client reaches the target.
func (z *Zone) followTarget(target string, v view) (records []Record, reached bool) {
	if z.isPublic(target) {
		return z.overrideOf(target), true
	}
	if rest, ok := cutNearest(target); ok && !z.hasNetwork(strings.TrimSuffix(rest, ".")) {
		target = rest
	}
	if hasNetworkLabel := parent(target) != ""; hasNetworkLabel && !InZone(target) {
		target += Domain
	}
	full := z.expand(target, v)
	if full == "" {
		// The target is a short name that the client's networks lack. Only a running container tells its network.
		return nil, !z.hasTarget(target)
	}
	if label, _, _ := strings.Cut(full, "."); !z.exists(full) && z.records[label+"."+Domain] != nil {
		return z.records[label+"."+Domain], true
	}
	if z.hidden(full, v.source) {
		return nil, false
	}
	return z.records[full], true
}

// reachesAddr reports whether an address lies outside the cluster, belongs to a node, or is in a network that the client reaches.
func (z *Zone) reachesAddr(a netip.Addr, v view) bool {
	if v4, ok := z.ipv6.active().IPv4(a); ok {
		a = v4
	}
	_, isNode := z.nodeNameOf(a)
	network := z.network(a).Name
	return network == "" || isNode || v.source.sees(network)
}
