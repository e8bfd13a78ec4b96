package zone

import (
	"net/netip"

	"github.com/miekg/dns"
)

// MaxChain is the maximum number of CNAME records in one answer. A longer chain is treated as a loop.
const MaxChain = 2 * maxAliases

// Resolve answers a client's question and follows CNAME records within the zone. A short CNAME target, such as db or
// db.default, refers to a container if the client can resolve that name in the zone. Otherwise the target is treated as
// an external name.
func (z *Zone) Resolve(q dns.Question, client netip.Addr) Answer {
	a := z.followAliases(q, client)
	if a.Override {
		return z.flatten(q, a)
	}
	return a
}

// followAliases returns the answer with the whole chain of its CNAME records.
func (z *Zone) followAliases(q dns.Question, client netip.Addr) Answer {
	a := z.ask(q, client)
	for a.Code == dns.RcodeSuccess && len(a.RRs) > 0 {
		last, ok := a.RRs[len(a.RRs)-1].(*dns.CNAME)
		if !ok {
			break
		}
		if len(a.RRs) > MaxChain {
			return Answer{Ours: true, Code: dns.RcodeServerFailure, Override: a.Override}
		}
		target := z.qualify(last.Target)
		next := z.ask(dns.Question{Name: target, Qtype: q.Qtype, Qclass: q.Qclass}, client)
		if !next.Ours || next.Code != dns.RcodeSuccess || next.Follow == last.Target {
			break
		}
		last.Target = target
		if q.Qtype == dns.TypeCNAME {
			break
		}
		a.RRs, a.Extra, a.Follow = append(a.RRs, next.RRs...), next.Extra, next.Follow
		a.Override = a.Override || next.Override
		if len(next.RRs) == 0 {
			break
		}
	}
	return a
}

// qualify appends the cluster's domain to a name of the form <container>.<network> or <machine>.node. For example,
// db.prod becomes db.prod.stellar.internal. Other names are returned unchanged.
func (z *Zone) qualify(name string) string {
	z.mu.RLock()
	defer z.mu.RUnlock()
	last := LastLabel(name)
	lacksDomain := parent(name) != "" && !InZone(name)
	if lacksDomain && (last == machines || z.hasNetwork(last)) {
		return name + Domain
	}
	return name
}

func InZone(name string) bool { return dns.IsSubDomain(Domain, name) }
