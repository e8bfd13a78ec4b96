package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// nearestLabel is the prefix, as in nearest.db, that selects the replicas closest to the client.
const nearestLabel = "nearest"

// distance orders containers by where they run, as seen from this node.
type distance int

const (
	onThisNode distance = iota
	onThisLAN
	remote
)

// nearest answers queries for nearest.NAME and _PORT._tcp.nearest.NAME. It filters the ordinary answer for NAME, so
// readiness, draining and compose projects take precedence over distance. The caller has locked z.
func (z *Zone) nearest(q dns.Question, client netip.Addr) (Answer, bool) {
	asked := q.Name
	var ok bool
	q.Name, ok = cutNearest(asked)
	if !ok {
		return Answer{}, false
	}
	// The label "nearest" is a selector only if a container or service name follows it. If a network's name follows, as
	// in nearest.NETWORK.stellar.internal, the query is for a container called "nearest". Leave that query to the
	// ordinary lookup.
	full := strings.ToLower(q.Name)
	if _, name := cutPortPrefix(full); InZone(name) && dns.CountLabel(name) < dns.CountLabel(Domain)+2 {
		if z.names.has(name) || z.expand(full, z.viewOf(client)) == full {
			return Answer{}, false
		}
	}
	a := z.lookup(q, client)
	if a.Override { // Under a public domain, "nearest" is an ordinary label.
		return Answer{}, false
	}
	for _, rr := range a.RRs {
		if h := rr.Header(); h.Name == q.Name {
			h.Name = asked
		}
	}
	addrOf := z.containerOf(a.Extra)
	first := slices.IndexFunc(a.RRs, func(rr dns.RR) bool { return addrOf(rr).IsValid() }) // Skip the CNAME records.
	if first < 0 {
		return a, a.Ours
	}
	a.RRs = append(a.RRs[:first], z.keepNearest(a.RRs[first:], addrOf)...)
	least := z.distanceOf(addrOf(a.RRs[first]))
	a.Extra = slices.DeleteFunc(a.Extra, func(rr dns.RR) bool { return z.distanceOf(z.addrOf(rr)) > least })
	return a, true
}

// cutNearest removes the "nearest" label from a name. The label must come first, or directly after SRV labels such as _80._tcp.
func cutNearest(name string) (string, bool) {
	rest := name
	for strings.HasPrefix(rest, "_") {
		_, rest, _ = strings.Cut(rest, ".")
	}
	prefix := name[:len(name)-len(rest)]
	label, rest, _ := strings.Cut(rest, ".")
	if !strings.EqualFold(label, nearestLabel) || rest == "" {
		return "", false
	}
	return prefix + rest, true
}

// keepNearest filters A, AAAA or SRV records down to the closest replicas, and rotates the result on each call.
func (z *Zone) keepNearest(rrs []dns.RR, addrOf func(dns.RR) netip.Addr) []dns.RR {
	least := remote
	for _, rr := range rrs {
		least = min(least, z.distanceOf(addrOf(rr)))
	}
	rrs = slices.DeleteFunc(rrs, func(rr dns.RR) bool { return z.distanceOf(addrOf(rr)) > least })
	// Sort and rotate again, because filtering an already rotated list would put the same replica first most of the time.
	slices.SortFunc(rrs, func(a, b dns.RR) int { return addrOf(a).Compare(addrOf(b)) })
	turn := &z.nearestTurn
	if rrs[0].Header().Rrtype == dns.TypeAAAA {
		turn = &z.nearestTurn6
	}
	at := int(turn.Add(1) % uint32(len(rrs)))
	return slices.Concat(rrs[at:], rrs[:at])
}

func (z *Zone) distanceOf(a netip.Addr) distance {
	m, known := z.machines[z.hosts.get(a).Node]
	switch self := z.local.node; {
	case !known || self.ID == "":
		return remote
	case m.ID == self.ID:
		return onThisNode
	case m.LAN == self.LAN:
		return onThisLAN
	}
	return remote
}

// containerOf returns a function that is like addrOf, and also knows the SRV records whose targets have the given
// additional records.
func (z *Zone) containerOf(additional []dns.RR) func(dns.RR) netip.Addr {
	targets := make(map[string]netip.Addr, len(additional))
	for _, rr := range additional {
		targets[rr.Header().Name] = z.addrOf(rr)
	}
	return func(rr dns.RR) netip.Addr {
		if srv, ok := rr.(*dns.SRV); ok {
			return targets[srv.Target]
		}
		return z.addrOf(rr)
	}
}

// addrOf returns the IPv4 address of the container behind an A or AAAA record. For other records it returns the zero address.
func (z *Zone) addrOf(rr dns.RR) netip.Addr {
	a := RecordAddr(rr)
	if rr.Header().Rrtype == dns.TypeAAAA {
		a, _ = z.ipv6.active().IPv4(a)
	}
	return a
}
