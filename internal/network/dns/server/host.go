package server

import (
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// respondToHost answers a query from a program on the node itself. It refuses names outside the zone, because forwarding
// them to the host's resolver could create a loop. It returns nil if the caller must use s.forward, to resolve a CNAME's
// external target or to wait for a name.
func (s *Server) respondToHost(q *query) []byte {
	question := q.msg.Question[0]
	a := s.zone.Resolve(question, q.client)
	isReverse := dns.IsSubDomain(zone.Reverse[1:], question.Name) || dns.IsSubDomain(zone.Reverse6[1:], question.Name)
	isExternal := !zone.InZone(question.Name) && !isReverse
	switch {
	case !a.Ours || isExternal:
		return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeRefused))
	case a.Follow != "" || s.mustAwaitName(a):
		return nil
	}
	return q.pack(q.reply(a))
}
