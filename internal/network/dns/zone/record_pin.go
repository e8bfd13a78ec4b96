package zone

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"
)

// A pinned record leads only to the containers of its pin's owner that have the target's name. The rule in meaning.go does
// not apply to it, so it also leads into another namespace. Networks and grants do apply. All functions of this file need
// z locked.

// isPinned reports whether the record has a pin, which may be void.
func (r *Record) isPinned() bool { return r.Pin.Node != "" }

// pinnedTarget is what a pinned record leads to for one client.
type pinnedTarget struct {
	targetName
	full     string       // the fully qualified name of the replicas; empty if none runs
	replicas []netip.Addr // the owner's running containers, whether or not they are ready
}

// findPinned looks for the owner of a pinned record in the target's network, or else in the client's networks. A host has
// no networks of its own, and looks in all.
func (z *Zone) findPinned(r *Record, v *view) (t pinnedTarget) {
	t.targetName, _ = parseTarget(r.Target, z.hasNetwork) // An invalid target has no hosts.
	networks := v.networks
	if t.network != "" {
		networks = []string{t.network}
	} else if len(networks) == 0 {
		for _, n := range z.networks {
			networks = append(networks, n.Name)
		}
	}
	isStranger := func(a netip.Addr) bool {
		h := z.hosts.get(a)
		return !z.owners().Includes(r.Pin, &h)
	}
	for _, network := range networks {
		if r.PinVoid || !v.source.sees(network) {
			continue
		}
		full := HostName(t.short, network)
		if replicas := slices.DeleteFunc(z.hostAddrs(full), isStranger); len(replicas) > 0 {
			t.full, t.replicas = full, replicas
			break
		}
	}
	return t
}

// pinnedAlias returns a name that may stand for a pinned target in a CNAME record, or "" if there is none. A caching
// resolver may look that name up by itself, so it must mean the same containers to the client.
func (z *Zone) pinnedAlias(t pinnedTarget, v *view) string {
	switch {
	case t.full == "" || !z.meansExactly(t.full, t.replicas, v):
		return ""
	case t.nearest:
		return nearestLabel + "." + t.full
	}
	return t.full
}

// meansExactly reports whether a client's query for a fully qualified name leads to the given containers, and to no others.
func (z *Zone) meansExactly(full string, containers []netip.Addr, v *view) bool {
	if z.records[full] != nil || z.expand(full, *v) != full {
		return false
	}
	asking := *v
	asking.namesNetwork = true
	meant := z.meaningOf(full, &asking, new(claimBuffer)).Addrs()
	isOther := func(a netip.Addr) bool { return !slices.Contains(containers, a) }
	return len(meant) == len(containers) && !slices.ContainsFunc(meant, isOther)
}

// addPinned appends the addresses of a pinned target to an answer, under the name that the client has asked for.
func (z *Zone) addPinned(out *Answer, name string, qtype uint16, t pinnedTarget, client netip.Addr) {
	addrs, withheld := z.bestAddrs(t.full, t.replicas)
	if qtype == dns.TypeAAAA {
		addrs = z.addrs6(t.full, addrs, client)
	} else {
		addrs, out.Withheld = z.rotated(addrs), withheld
	}
	records := addressRecords(name, qtype, addrs)
	if t.nearest && len(records) > 0 {
		records = z.keepNearest(records, z.addrOf)
	}
	out.RRs = append(out.RRs, records...)
}

// reachesPinned reports whether a client's networks and grants let it reach the target of a pinned override. Only a running
// container tells the network of a target that names none.
func (z *Zone) reachesPinned(r *Record, v *view) bool {
	t := z.findPinned(r, v)
	if t.network != "" {
		return v.source.sees(t.network)
	}
	return t.full != "" || !z.pinnedRuns(r)
}

// pinnedRuns reports whether the owner of a pinned record runs under the target's name.
func (z *Zone) pinnedRuns(r *Record) bool { return z.findPinned(r, new(view)).full != "" }
