package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// nearestLabel before a name selects those of its containers that are nearest to the client.
const nearestLabel = "nearest"

// distance orders containers by where they run, as seen from this node.
type distance int

const (
	onThisNode distance = iota
	onThisLAN
	remote
)

// nearest answers nearest.NAME and _PORT._tcp.nearest.NAME with a part of the answer for NAME,
// so readiness, draining and projects apply first. The caller has locked z.
func (z *Zone) nearest(q dns.Question, client netip.Addr) (Answer, bool) {
	asked := q.Name
	var ok bool
	if q.Name, ok = cutNearest(asked); !ok {
		return Answer{}, false
	}
	// In nearest.NETWORK.Domain, nearest is a container's name.
	full := strings.ToLower(q.Name)
	if _, name := cutPortPrefix(full); InZone(name) && dns.CountLabel(name) < dns.CountLabel(Domain)+2 {
		if z.names.has(name) || z.expand(full, z.viewOf(client)) == full {
			return Answer{}, false
		}
	}
	a := z.lookup(q, client)
	for _, rr := range a.RRs {
		if h := rr.Header(); h.Name == q.Name {
			h.Name = asked
		}
	}
	first := slices.IndexFunc(a.RRs, func(rr dns.RR) bool { return z.addrOf(rr).IsValid() }) // after the aliases
	if first < 0 {
		return a, a.Ours
	}
	a.RRs = append(a.RRs[:first], z.keepNearest(a.RRs[first:])...)
	least := z.distanceOf(z.addrOf(a.RRs[first]))
	a.Extra = slices.DeleteFunc(a.Extra, func(rr dns.RR) bool { return z.distanceOf(z.addrOf(rr)) > least })
	return a, true
}

// cutNearest removes nearestLabel from a name, where it follows at most a port's labels.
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

// keepNearest returns the nearest of some A, AAAA or SRV records, beginning with another each time.
func (z *Zone) keepNearest(rrs []dns.RR) []dns.RR {
	least := remote
	for _, rr := range rrs {
		least = min(least, z.distanceOf(z.addrOf(rr)))
	}
	rrs = slices.DeleteFunc(rrs, func(rr dns.RR) bool { return z.distanceOf(z.addrOf(rr)) > least })
	// The rotation of the whole answer would mostly begin with the same one of a part.
	slices.SortFunc(rrs, func(a, b dns.RR) int { return z.addrOf(a).Compare(z.addrOf(b)) })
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

// addrOf returns the IPv4 address that an A, AAAA or SRV record leads to, and the zero one for
// other records.
func (z *Zone) addrOf(rr dns.RR) (a netip.Addr) {
	switch r := rr.(type) {
	case *dns.A:
		a, _ = netip.AddrFromSlice(r.A)
	case *dns.AAAA:
		v6, _ := netip.AddrFromSlice(r.AAAA)
		a, _ = z.ipv6.active().IPv4(v6)
	case *dns.SRV:
		h, _ := z.addrName(r.Target)
		a = h.Addr
	}
	return a
}
