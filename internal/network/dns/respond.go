package dns

import (
	"context"
	"net/netip"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxUDP is the EDNS buffer size of the server's own queries.
	maxUDP = 4096
	// forwardTime bounds a question to the host's resolver with all its servers. Clients
	// time out after 5 s, the default of resolv.conf(5).
	forwardTime = 4900 * time.Millisecond
)

// respond answers from the zone; nil: the answer has to wait, see forward.
func (s *Server) respond(q *query) []byte {
	if s.mustAwaitClient(q) {
		return nil
	}
	a := s.zone.resolve(q.msg.Question[0], q.client)
	if s.zone.leftToFallback(q, a) {
		return q.refused()
	}
	if a.needsUpstream() {
		if s.policyOf(q.client) != clusterOnly {
			return nil
		}
		a = a.withoutUpstream()
	}
	return q.pack(q.reply(a))
}

// reply makes the message of an answer. The next call overwrites it.
func (q *query) reply(a answer) *dns.Msg {
	q.out = dns.Msg{}
	m := q.out.SetRcode(&q.msg, a.code)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.rrs, a.extra
	if a.ours && len(a.rrs) == 0 && a.code != dns.RcodeRefused {
		m.Ns = []dns.RR{authority()}
	}
	return m
}

// forward answers what the zone alone cannot. No other path leads to the host's resolver.
func (s *Server) forward(ctx context.Context, q *query) []byte {
	ctx, cancel := context.WithTimeout(ctx, s.forwardTimeout)
	defer cancel()
	s.awaitClient(ctx, q)
	policy := s.awaitPolicy(ctx, q.client)
	a := s.zone.resolve(q.msg.Question[0], q.client)
	switch {
	case s.zone.leftToFallback(q, a):
		return q.refused()
	case policy == undecided && (!a.ours || a.follow != ""):
		return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure))
	case policy != forwarded:
		a = a.withoutUpstream()
	case a.ours && a.unsure && s.foundBySearch(ctx, q.msg.Question[0].Name, q.client):
		a.code = dns.RcodeNameError
	case a.ours && a.follow != "":
		s.follow(ctx, q, &a)
	case !a.ours:
		reply, err := s.askUpstream(ctx, q.client, q.raw, q.network)
		if err != nil {
			s.failed(err)
			return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure))
		}
		return s.relay(ctx, q, reply)
	}
	return q.pack(q.reply(a))
}

// relay returns an upstream's reply unchanged, unless it is too large for the client or has an
// alias of a name of the zone, which no upstream can resolve.
func (s *Server) relay(ctx context.Context, q *query, reply []byte) []byte {
	fits := len(reply) <= q.maxSize()
	if fits && !mentionsZone(reply) {
		return reply
	}
	var m dns.Msg
	if m.Unpack(reply) != nil {
		return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure))
	}
	if a := (answer{}); s.reenter(q, &a, &m) {
		s.follow(ctx, q, &a)
		r := q.reply(a)
		r.Authoritative = false
		return q.pack(r)
	}
	if fits {
		return reply
	}
	return q.pack(&m)
}

// askUpstream passes a query to the client's own resolvers, or else to the host's.
func (s *Server) askUpstream(ctx context.Context, client netip.Addr, question []byte, network string) ([]byte, error) {
	if servers, chosen := s.zone.resolversOf(client); chosen {
		return s.host.exchangeWith(ctx, servers, question, network)
	}
	return s.host.exchange(ctx, question, network)
}

// exchange asks a client's upstream a question of our own, by TCP what does not fit.
func (s *Server) exchange(ctx context.Context, client netip.Addr, m *dns.Msg) (*dns.Msg, error) {
	raw, err := m.SetEdns0(maxUDP, false).Pack()
	if err != nil {
		return nil, err
	}
	out := new(dns.Msg)
	for _, network := range []string{"udp", "tcp"} {
		reply, err := s.askUpstream(ctx, client, raw, network)
		if err != nil {
			return nil, err
		}
		if err := out.Unpack(reply); err != nil {
			return nil, err
		}
		if !out.Truncated {
			break
		}
	}
	return out, nil
}
