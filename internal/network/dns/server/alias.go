package server

import (
	"bytes"
	"context"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// mentionsZone reports whether an encoded message may have a name of the zone. It saves
// decoding the others.
func mentionsZone(raw []byte) bool {
	return bytes.Contains(bytes.ToLower(raw), []byte("\x07stellar"))
}

// follow asks upstream for the target of an alias that leaves the zone, if a has one.
func (s *Server) follow(ctx context.Context, q *query, a *zone.Answer) {
	for a.Follow != "" {
		if len(a.RRs) > zone.MaxChain {
			*a = zone.Answer{Ours: true, Code: dns.RcodeServerFailure}
			return
		}
		r, err := s.exchange(ctx, q.client, new(dns.Msg).SetQuestion(a.Follow, q.msg.Question[0].Qtype))
		if err != nil {
			s.failed(err)
			a.Code = dns.RcodeServerFailure
			return
		}
		if !s.reenter(q, a, r) {
			a.Code, a.RRs = r.Rcode, append(a.RRs, r.Answer...)
			return
		}
	}
}

// reenter reports whether an upstream's reply has an alias of a name of the zone. If so, it
// appends the reply's chain up to that alias, and the zone's answer, to a.
func (s *Server) reenter(q *query, a *zone.Answer, reply *dns.Msg) bool {
	question := q.msg.Question[0]
	for i, rr := range reply.Answer {
		if alias, ok := rr.(*dns.CNAME); ok && zone.InZone(alias.Target) && question.Qtype != dns.TypeCNAME {
			question.Name = alias.Target
			next := s.zone.Resolve(question, q.client)
			next.RRs = slices.Concat(a.RRs, reply.Answer[:i+1], next.RRs)
			*a = next
			return true
		}
	}
	return false
}
