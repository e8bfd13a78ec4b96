package server

import (
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// respondToHost is respond for the node's own programs. They get the zone's names alone: the
// host's resolver may be passing on the server's own query, which must not go back to it. Only an
// alias of an outside name is left to forward, which then asks upstream for that other name.
func (s *Server) respondToHost(q *query) []byte {
	question := q.msg.Question[0]
	a := s.zone.Resolve(question, q.client)
	switch {
	case !a.Ours || !zone.InZone(question.Name) && !dns.IsSubDomain(zone.Reverse[1:], question.Name) && !dns.IsSubDomain(zone.Reverse6[1:], question.Name):
		return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeRefused))
	case a.Follow != "":
		return nil
	}
	return q.pack(q.reply(a))
}
