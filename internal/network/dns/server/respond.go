package server

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	// maxUDP is the EDNS buffer size of the server's own queries.
	maxUDP = 4096
	// forwardTime is the total timeout for forwarding a query, across all upstream servers. Clients time out after 5 s, the
	// default of resolv.conf(5).
	forwardTime = 4900 * time.Millisecond
)

// respond answers a query from the zone without blocking. It returns nil if the caller must use s.forward instead.
func (s *Server) respond(q *query) []byte {
	if s.mustAwaitClient(q) {
		return nil
	}
	a := s.zone.Resolve(q.msg.Question[0], q.client)
	if s.leftToFallback(q, a) {
		return q.refused()
	}
	if s.mustAwaitName(a) {
		return nil
	}
	if a.NeedsUpstream() {
		if s.mayForward(q.client) {
			return nil
		}
		a = s.withoutUpstream(q, a)
	}
	return q.pack(q.reply(a))
}

// reply builds the DNS message for an answer. The message is valid only until the next call.
func (q *query) reply(a zone.Answer) *dns.Msg {
	q.out = dns.Msg{}
	m := q.out.SetRcode(&q.msg, a.Code)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.RRs, a.Extra
	if a.Ours && len(a.RRs) == 0 && a.Code != dns.RcodeRefused {
		m.Ns = []dns.RR{zone.Authority()}
	}
	return m
}

// forward answers a query that may have to wait or to be sent upstream. It enforces the client's forwarding policy, so all
// forwarded queries must pass through it.
func (s *Server) forward(ctx context.Context, q *query) []byte {
	ctx, cancel := context.WithTimeout(ctx, s.forwardTimeout)
	defer cancel()
	s.awaitClient(ctx, q)
	a := s.resolveAwaiting(ctx, q)
	switch {
	case s.leftToFallback(q, a):
		return q.refused()
	case !s.mayForward(q.client):
		a = s.withoutUpstream(q, a)
	case a.Ours && a.Unsure && s.foundBySearch(ctx, q.msg.Question[0].Name, q.client):
		a.Code = dns.RcodeNameError
	case a.Ours && a.Follow != "":
		s.follow(ctx, q, &a)
	case !a.Ours:
		return s.forwardExternal(ctx, q)
	}
	return q.pack(q.reply(a))
}

// forwardExternal answers a query for a name outside the zone. The cluster's search domains apply only if the upstream
// resolvers do not resolve the name, so a name such as web.dev never hides the public one.
func (s *Server) forwardExternal(ctx context.Context, q *query) []byte {
	reply, err := s.askUpstream(ctx, q.client, q.raw, q.network)
	if err != nil {
		s.failed(err)
	}
	if err != nil || rcodeOf(reply) != dns.RcodeSuccess {
		if a, found := s.searchZone(q.msg.Question[0], q.client); found {
			s.follow(ctx, q, &a)
			return q.pack(q.reply(a))
		}
	}
	if err != nil {
		return q.failed()
	}
	return s.relay(ctx, q, reply)
}

// withoutUpstream completes the zone's answer for a client that may not resolve external names.
func (s *Server) withoutUpstream(q *query, a zone.Answer) zone.Answer {
	if !a.Ours && !a.OverridesOtherTypes {
		if searched, found := s.searchZone(q.msg.Question[0], q.client); found {
			a = searched
		}
	}
	return a.WithoutUpstream()
}

// relay prepares an upstream reply for the client. It truncates a reply that is too large, and resolves CNAME records that
// point into the cluster's zone. Other replies are returned unchanged.
func (s *Server) relay(ctx context.Context, q *query, reply []byte) []byte {
	fits := len(reply) <= q.maxSize()
	if fits && !mentionsZone(reply) {
		return reply
	}
	var m dns.Msg
	if m.Unpack(reply) != nil {
		return q.failed()
	}
	if a := (zone.Answer{}); s.reenter(q, &a, &m) {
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
func (s *Server) askUpstream(ctx context.Context, client netip.Addr, question []byte, network string) (reply []byte, err error) {
	if servers, chosen := s.zone.ResolversOf(client); chosen {
		reply, err = s.host.exchangeWith(ctx, servers, question, network)
	} else {
		reply, err = s.host.exchange(ctx, question, network)
	}
	return s.leadToMachine(s.keepOverride(reply, client), client), err
}

// exchange sends a query that the server has built itself to the client's upstream resolvers. It retries over TCP if the UDP
// reply is truncated.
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

// leftToFallback reports whether the query must be refused, so that the client falls back to Docker's DNS server.
func (s *Server) leftToFallback(q *query, a zone.Answer) bool {
	names := s.zone.Host(q.client).FallbackNames
	if len(names) == 0 || q.local {
		return false
	}
	// Strip the cluster's search domain. The client appends it after Docker has answered NXDOMAIN for a stopped container.
	name := strings.TrimSuffix(strings.ToLower(q.msg.Question[0].Name), "."+zone.Domain)
	// Docker's reply would not pass keepOverride.
	mustForward := a.OverridesOtherTypes && s.mayForward(q.client)
	isExternal := !a.Ours && !mustForward
	return isExternal || slices.Contains(names, strings.TrimSuffix(name, "."))
}

func (q *query) refused() []byte { return q.pack(q.reply(zone.Answer{Code: dns.RcodeRefused})) }

func (q *query) failed() []byte { return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure)) }
