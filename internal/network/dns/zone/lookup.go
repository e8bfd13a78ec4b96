package zone

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/miekg/dns"
)

// Answer is what the zone says to a question.
type Answer struct {
	Ours   bool // else the question is for the host's resolver
	Unsure bool // the name is not known here, and that proves nothing
	Code   int
	RRs    []dns.RR
	Extra  []dns.RR
	Follow string // the last name of rrs is an alias of this one, which is not ours
	// Override is true if the answer takes the place of a public record; see override.go.
	Override bool
	// OverridesOtherTypes is true if the query goes upstream, although an override gives the client the name's addresses.
	OverridesOtherTypes bool
	// Awaited is the address in a reverse lookup if the address has no name yet, but may get one at any moment.
	Awaited netip.Addr
	// Withheld is true if an A answer omits a container because of its readiness probe.
	Withheld bool
}

const Reverse = ".in-addr.arpa."

// maxAliases bounds how many records of the zone one question follows.
const maxAliases = 8

// ask answers a question of a container, whose address says which networks' names it may
// leave unfinished.
func (z *Zone) ask(q dns.Question, client netip.Addr) Answer {
	z.mu.RLock()
	defer z.mu.RUnlock()
	a := z.lookup(q, client)
	if !a.Ours || a.Code != dns.RcodeSuccess { // a container may be called nearest.web
		if near, ok := z.nearest(q, client); ok {
			return near
		}
	}
	return a
}

// lookup is ask without nearest.NAME. The caller has locked z.
func (z *Zone) lookup(q dns.Question, client netip.Addr) Answer {
	full := strings.ToLower(q.Name)
	if a, ok := ReverseAddr(full); ok {
		return z.pointer(q, a, client)
	}
	if a, ok := z.pointer6(q, full, client); ok {
		return a
	}
	v := z.viewOf(client)
	expanded := z.expand(full, v)
	if expanded == "" {
		return z.override(q, full, v)
	}
	v.namesNetwork = expanded == full
	return z.find(q, expanded, v, client)
}

// find answers a question for a name of the zone. The caller has locked z.
func (z *Zone) find(q dns.Question, full string, v view, client netip.Addr) Answer {
	own := v.source
	out := Answer{Ours: true}
	var buffer claimBuffer
	_, name := cutPortPrefix(full)
	m := z.meaningOf(name, &v, &buffer)
	if record := z.recordInPlaceOf(full, m); record != "" {
		full, m = record, Meaning{Reason: ReasonUnknown}
	}
	owner := q.Name // as it was asked for: some compare
	for range maxAliases {
		records := z.records[full]
		i := slices.IndexFunc(records, func(r Record) bool { return r.Target != "" })
		if i < 0 {
			break
		}
		alias := records[i].Target
		if records[i].isPinned() {
			target := z.findPinned(&records[i], &v)
			if alias = z.pinnedAlias(target, &v); alias == "" {
				z.addPinned(&out, owner, q.Qtype, target, client)
				return out
			}
		}
		out.RRs = append(out.RRs, &dns.CNAME{Hdr: header(owner, dns.TypeCNAME), Target: alias})
		if q.Qtype == dns.TypeCNAME {
			return out
		}
		owner, full = alias, alias
		if !strings.HasSuffix(full, "."+Domain) {
			out.Follow = full
			return out
		}
		m = z.meaningOf(full, &v, &buffer)
	}
	if addrs, ok := z.nodeAddrs(full, client, own); ok {
		out.RRs = append(out.RRs, addressRecords(owner, q.Qtype, addrs)...)
		return out
	}
	if z.hidden(full, own) {
		out.Code = dns.RcodeNameError
		return out
	}
	if !z.existsFor(full, m) {
		if len(out.RRs) > 0 {
			return out // the alias itself lives
		}
		if out.Code = dns.RcodeNameError; !z.current && !z.inNextDomain(full, v) {
			out.Code, out.Unsure = dns.RcodeRefused, true
		}
		return out
	}
	z.addData(&out, dns.Question{Name: owner, Qtype: q.Qtype}, full, m, &v)
	return out
}

// addData appends the records of an existing name, which has the meaning m, to the answer for q.
func (z *Zone) addData(out *Answer, q dns.Question, full string, m Meaning, v *view) {
	prefix, name := cutPortPrefix(full)
	if prefix != "" && q.Qtype != dns.TypeSRV {
		return
	}
	addrs, withheld := z.bestAddrs(name, m.Addrs())
	switch q.Qtype {
	case dns.TypeA, dns.TypeANY:
		out.RRs, out.Withheld = append(out.RRs, addressRecords(q.Name, dns.TypeA, z.rotated(addrs))...), withheld
	case dns.TypeAAAA:
		out.RRs = append(out.RRs, addressRecords(q.Name, q.Qtype, z.addrs6(full, addrs, v.client))...)
	case dns.TypeSRV:
		z.addSRV(out, q.Name, full, addrs, v)
	case dns.TypeSOA:
		if full == Domain {
			out.RRs = append(out.RRs, Authority())
		}
	}
}

// recordInPlaceOf returns the name of the record for all networks that answers a query for NAME.NETWORK, or "". Such a
// record answers if the network lacks the name for the client, or if several owners have it. m is the name's meaning.
func (z *Zone) recordInPlaceOf(full string, m Meaning) string {
	word, network, _ := strings.Cut(full, ".")
	isInNetwork := strings.Count(network, ".") == 1+strings.Count(Domain, ".")
	if len(z.records) == 0 || !isInNetwork || z.records[word+"."+Domain] == nil {
		return ""
	}
	isAmbiguous := m.Reason == ReasonAmbiguous && z.records[full] == nil
	keepsOwner := m.hasOwner() && z.choosesOwner(word)
	if z.existsFor(full, m) && !isAmbiguous || keepsOwner {
		return ""
	}
	return word + "." + Domain
}

// choosesOwner reports whether the record for all networks with a short name points to containers of that same name. It
// serves only the clients for which the name has no owner, and never takes the place of a stopped one.
func (z *Zone) choosesOwner(short string) bool {
	return slices.ContainsFunc(z.records[short+"."+Domain], func(r Record) bool {
		target, isContainer := parseTarget(r.Target, z.hasNetwork)
		return isContainer && target.short == short
	})
}

// existsFor is like exists, for the client to which a name has the meaning m. Other namespaces' names do not exist.
func (z *Zone) existsFor(full string, m Meaning) bool {
	if m.Reason != ReasonOtherNamespace {
		return z.exists(full)
	}
	_, name := cutPortPrefix(full)
	return z.names.get(name).below > 0 // A record counts there too.
}

// exists reports whether a name is, or has others below it. So are the names of addresses
// and those of ports.
func (z *Zone) exists(full string) bool {
	if z.names.has(full) || full == Domain {
		return true
	}
	if prefix, name := cutPortPrefix(full); prefix != "" {
		return z.names.has(name)
	}
	_, ok := z.addrName(full)
	return ok
}

// bestAddrs returns the addresses of a name's records, and those of the best of the given replicas; see Rank. It also
// reports whether a replica was withheld because of its readiness probe.
func (z *Zone) bestAddrs(full string, replicas []netip.Addr) (list []netip.Addr, anyWithheld bool) {
	if h, ok := z.addrName(full); ok {
		return []netip.Addr{h.Addr}, false
	}
	for _, r := range z.records[full] {
		if r.Addr.Is4() {
			list = append(list, r.Addr)
		}
	}
	n := z.names.get(full)
	best := RankDead
	if len(list) > 0 { // a record counts as a preferred replica
		best = RankPreferred
	}
	for _, a := range replicas {
		h := z.hosts.get(a)
		z.noteAsked(h.Node)
		rank, withheld := z.rankAs(full, n, h)
		anyWithheld = anyWithheld || withheld
		if withheld || rank > best {
			continue
		}
		if rank < best {
			best, list = rank, list[:0]
		}
		list = append(list, a)
	}
	return list, anyWithheld
}

// AddrLabel returns the first label of the name that addrName reads.
func AddrLabel(a netip.Addr) string { return strings.ReplaceAll(a.String(), ".", "-") }

// addrName finds the host of a name like 172-16-0-2.default.stellar.internal, which is one
// container's alone. An SRV record has such a target if the container's own name is shared.
func (z *Zone) addrName(full string) (Host, bool) {
	label, rest, _ := strings.Cut(full, ".")
	a, isAddr := parseAddrLabel(label)
	if !isAddr {
		return Host{}, false
	}
	h, ok := z.hosts.get(a), z.hosts.has(a)
	return h, ok && rest == h.Network+"."+Domain
}

// pointer answers who has an address, if it is one of our networks.
func (z *Zone) pointer(q dns.Question, a, client netip.Addr) Answer {
	in := z.network(a)
	if in.Name == "" {
		return Answer{}
	}
	if name, ok := z.nodeNameOf(a); ok {
		out := Answer{Ours: true}
		if q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY {
			out.RRs = []dns.RR{&dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: name}}
		}
		return out
	}
	if !z.viewOf(client).source.sees(in.Name) {
		return Answer{Ours: true, Code: dns.RcodeNameError}
	}
	h, ok := z.hosts.get(a), z.hosts.has(a)
	out := Answer{Ours: true}
	if !ok && q.Qtype == dns.TypePTR && z.mayGetHost(a) {
		out.Awaited = a
	}
	switch {
	case !ok && z.current:
		out.Code = dns.RcodeNameError
	case !ok:
		out.Code = dns.RcodeRefused
	case q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY:
		out.RRs = []dns.RR{&dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: HostName(z.reverseName(cmp.Or(h.Hostname, h.Name), &h, client), h.Network)}}
	}
	return out
}

// ReverseName returns the short name for a client's reverse lookup of a container. That is the container's name, unless the
// name does not lead the client back there. A server that admits clients by name checks that.
func (z *Zone) ReverseName(h Host, client netip.Addr) string {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.reverseName(h.Name, &h, client)
}

func (z *Zone) reverseName(name string, h *Host, client netip.Addr) string {
	v := z.viewOf(client)
	v.namesNetwork = true
	if !slices.Contains(z.meaningOf(HostName(name, h.Network), &v, new(claimBuffer)).Addrs(), h.Addr) {
		return AddrLabel(h.Addr)
	}
	return name
}

// ReverseAddr reads 2.0.16.172.in-addr.arpa.
func ReverseAddr(full string) (netip.Addr, bool) {
	digits, ok := strings.CutSuffix(full, Reverse)
	if !ok {
		return netip.Addr{}, false
	}
	parts := strings.Split(digits, ".")
	slices.Reverse(parts)
	a, err := netip.ParseAddr(strings.Join(parts, "."))
	return a, err == nil && a.Is4()
}

// hidden reports whether a name is of a network that the containers of own do not reach: for
// them it does not exist.
func (z *Zone) hidden(full string, own Network) bool {
	_, network := splitHostName(full)
	return strings.HasSuffix(full, "."+Domain) && z.hasNetwork(network) && !own.sees(network)
}

// sees reports whether the names of another network exist for the containers of n. Who is in
// no network, as the host itself, sees all.
func (n Network) sees(other string) bool {
	return n.Name == "" || n.Name == other || slices.Contains(n.Sees, other)
}

// network returns the network that has an address, the zero one without one. Others lie inside
// the cluster's own.
func (z *Zone) network(a netip.Addr) Network {
	var in Network
	for _, n := range z.networks {
		if n.Prefix.Contains(a) && (in.Name == "" || n.Prefix.Bits() > in.Prefix.Bits()) {
			in = n
		}
	}
	return in
}

// rotated begins with another one each time.
func (z *Zone) rotated(list []netip.Addr) []netip.Addr { return rotate(list, &z.turn) }

func rotate(list []netip.Addr, turn *atomic.Uint32) []netip.Addr {
	if len(list) < 2 {
		return list
	}
	at := int(turn.Add(1) % uint32(len(list)))
	return append(slices.Clip(list[at:]), list[:at]...)
}

// header is that of every answer: nobody shall keep it.
func header(owner string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: owner, Rrtype: kind, Class: dns.ClassINET}
}

// Authority goes with an answer that has nothing, so that resolvers believe it.
func Authority() dns.RR {
	return &dns.SOA{Hdr: header(Domain, dns.TypeSOA), Ns: "ns." + Domain, Mbox: "hostmaster." + Domain, Serial: 1, Refresh: 60, Retry: 60, Expire: 60}
}
