package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/ula"
)

const Reverse6 = ".ip6.arpa."

// IPv6 is the cluster's IPv6 setting. The zone does not store containers' IPv6 addresses. It computes each address from
// Prefix and the container's IPv4 address.
type IPv6 struct {
	// Prefix remains set while IPv6 is off, so that reverse queries for it are never forwarded upstream.
	Prefix netip.Prefix `json:"prefix,omitzero"`
	On     bool         `json:"on,omitempty"`
}

// active returns the cluster's IPv6 prefix if IPv6 is on. Otherwise it returns the zero prefix.
func (c IPv6) active() ula.Prefix {
	if !c.On {
		return ula.Prefix{}
	}
	return ula.From(c.Prefix)
}

// aaaaOf returns the address for a host's AAAA record, or the zero address if the client must not get one. Laptops get no
// AAAA records, because they have no route to the IPv6 prefix. The caller has locked z.
func (z *Zone) aaaaOf(h Host, client netip.Addr) netip.Addr {
	if !h.AAAA || z.isLaptop(client) {
		return netip.Addr{}
	}
	return z.ipv6.active().Addr(h.Addr)
}

// addrs6 returns the IPv6 addresses for a name, from both static records and containers. addrs is the answer to
// an A query, of which it keeps the containers that have opted in to AAAA records. The caller has locked z.
func (z *Zone) addrs6(full string, addrs []netip.Addr, client netip.Addr) (list []netip.Addr) {
	records := z.records[full]
	for _, r := range records {
		if r.Addr.Is6() {
			list = append(list, r.Addr)
		}
	}
	if !z.ipv6.On {
		return list
	}
	var mapped []netip.Addr
	for _, a := range addrs {
		isStatic := slices.ContainsFunc(records, func(r Record) bool { return r.Addr == a })
		if v6 := z.aaaaOf(z.hosts.get(a), client); v6.IsValid() && !isStatic {
			mapped = append(mapped, v6)
		}
	}
	return append(list, rotate(mapped, &z.turn6)...)
}

// pointer6 answers a reverse query within the cluster's IPv6 prefix. It returns false for any other name. The caller has locked z.
func (z *Zone) pointer6(q dns.Question, full string, client netip.Addr) (Answer, bool) {
	prefix := ula.From(z.ipv6.Prefix)
	if !prefix.IsValid() || !strings.HasSuffix(full, Reverse6) {
		return Answer{}, false
	}
	const nibbles = 8 // the number of hex digits in the embedded IPv4 address

	first, _ := dns.ReverseAddr(prefix.Prefix().Addr().String()) // fails only for an invalid address
	below, ok := strings.CutSuffix("."+full, first[2*nibbles-1:])
	if !ok {
		return Answer{}, false
	}
	missing := Answer{Ours: true, Code: dns.RcodeNameError}
	labels := strings.Split(below, ".")[1:]
	var v4 [4]byte
	for i, label := range slices.Backward(labels) {
		nibble, position := strings.Index("0123456789abcdef", label), len(labels)-1-i
		isHexDigit := len(label) == 1 && nibble >= 0
		if !z.ipv6.On || !isHexDigit || position >= nibbles {
			return missing, true
		}
		v4[position/2] |= byte(nibble) << (4 * (1 - position%2))
	}
	if len(labels) < nibbles {
		return Answer{Ours: true}, true // NXDOMAIN would deny all names below it (RFC 8020)
	}
	if a := z.pointer(q, netip.AddrFrom4(v4), client); a.Ours {
		return a, true
	}
	return missing, true
}

// withAAAA returns the host's A entry e, followed by an AAAA entry if the host has an AAAA record. The caller has locked z.
func (z *Zone) withAAAA(e Entry, h Host) []Entry {
	v6 := e
	if a := z.aaaaOf(h, netip.Addr{}); a.IsValid() {
		v6.Type, v6.Value = "AAAA", a.String()
		return []Entry{e, v6}
	}
	return []Entry{e}
}
