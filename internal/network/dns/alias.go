package dns

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// maxChain bounds the CNAME records of one answer. A longer chain is taken for a loop.
const maxChain = 2 * maxAliases

// resolve is ask, but also looks an alias's target up as the client would: db and db.default
// are containers if the client has such names, and outside names otherwise.
func (z *Zone) resolve(q dns.Question, client netip.Addr) answer {
	a := z.ask(q, client)
	for a.code == dns.RcodeSuccess && len(a.rrs) > 0 {
		last, ok := a.rrs[len(a.rrs)-1].(*dns.CNAME)
		if !ok {
			break
		}
		if len(a.rrs) > maxChain {
			return answer{ours: true, code: dns.RcodeServerFailure}
		}
		target := z.qualify(last.Target)
		next := z.ask(dns.Question{Name: target, Qtype: q.Qtype, Qclass: q.Qclass}, client)
		if !next.ours || next.code != dns.RcodeSuccess || next.follow == last.Target {
			break
		}
		last.Target = target
		if q.Qtype == dns.TypeCNAME {
			break
		}
		a.rrs, a.extra, a.follow = append(a.rrs, next.rrs...), next.extra, next.follow
		if len(next.rrs) == 0 {
			break
		}
	}
	return a
}

// qualify appends Domain to NAME.NETWORK and NODE.node, and returns other names unchanged.
func (z *Zone) qualify(name string) string {
	rest := strings.TrimSuffix(name, ".")
	dot := strings.LastIndexByte(rest, '.')
	last := rest[dot+1:]
	z.mu.RLock()
	defer z.mu.RUnlock()
	if dot > 0 && !inZone(name) && (last == machines || slices.ContainsFunc(z.networks, func(n Network) bool { return n.Name == last })) {
		return name + Domain
	}
	return name
}

func inZone(name string) bool { return dns.IsSubDomain(Domain, name) }

// mentionsZone reports whether an encoded message may have a name of the zone. It saves
// decoding the others.
func mentionsZone(raw []byte) bool {
	return bytes.Contains(bytes.ToLower(raw), []byte("\x07stellar"))
}

// follow asks upstream for the target of an alias that leaves the zone, if a has one.
func (s *Server) follow(ctx context.Context, q *query, a *answer) {
	for a.follow != "" {
		if len(a.rrs) > maxChain {
			*a = answer{ours: true, code: dns.RcodeServerFailure}
			return
		}
		r, err := s.exchange(ctx, q.client, new(dns.Msg).SetQuestion(a.follow, q.msg.Question[0].Qtype))
		if err != nil {
			s.failed(err)
			a.code = dns.RcodeServerFailure
			return
		}
		if !s.reenter(q, a, r) {
			a.code, a.rrs = r.Rcode, append(a.rrs, r.Answer...)
			return
		}
	}
}

// reenter reports whether an upstream's reply has an alias of a name of the zone. If so, it
// appends the reply's chain up to that alias, and the zone's answer, to a.
func (s *Server) reenter(q *query, a *answer, reply *dns.Msg) bool {
	question := q.msg.Question[0]
	for i, rr := range reply.Answer {
		if alias, ok := rr.(*dns.CNAME); ok && inZone(alias.Target) && question.Qtype != dns.TypeCNAME {
			question.Name = alias.Target
			next := s.zone.resolve(question, q.client)
			next.rrs = slices.Concat(a.rrs, reply.Answer[:i+1], next.rrs)
			*a = next
			return true
		}
	}
	return false
}
