package server

import (
	"bytes"
	"context"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// mentionsZone reports whether a wire-format DNS message may contain a name in the cluster's zone. This cheap test lets
// the caller avoid decoding all other messages.
func mentionsZone(raw []byte) bool {
	return bytes.Contains(bytes.ToLower(raw), []byte("\x07stellar"))
}

// follow completes an answer that ends in a CNAME to a name outside the zone, by querying the upstream resolvers for
// that name. It leaves other answers unchanged.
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

// reenter follows a CNAME that leads from an upstream resolver's reply into the cluster's zone. It returns false if the
// reply has no such CNAME.
//
// The reply's records up to the CNAME are appended to a.RRs, followed by the target's records from the zone.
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
