package names

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxUDP is the largest answer by UDP, for who says that it can take so much.
	maxUDP = 4096
	// forwardTime bounds a question to the host's resolver with all its servers.
	forwardTime = 4500 * time.Millisecond
)

// query is one question of a client.
type query struct {
	raw     []byte
	msg     dns.Msg
	client  netip.Addr
	network string // "udp" or "tcp"
}

// read takes a message apart; false for what deserves no answer. Another answer than nil is
// final.
func (q *query) read() (final *dns.Msg, ok bool) {
	if err := q.msg.Unpack(q.raw); err != nil {
		if len(q.raw) < 12 || q.raw[2]&0x80 != 0 {
			return nil, false
		}
		return new(dns.Msg).SetRcodeFormatError(&dns.Msg{MsgHdr: dns.MsgHdr{Id: uint16(q.raw[0])<<8 | uint16(q.raw[1])}}), true
	}
	m := &q.msg
	refuse := func(code int) (*dns.Msg, bool) { return new(dns.Msg).SetRcode(m, code), true }
	switch {
	case m.Response:
		return nil, false
	case m.Opcode != dns.OpcodeQuery:
		return refuse(dns.RcodeNotImplemented)
	case len(m.Question) != 1:
		return refuse(dns.RcodeFormatError)
	case m.Question[0].Qclass != dns.ClassINET, m.Question[0].Qtype == dns.TypeAXFR, m.Question[0].Qtype == dns.TypeIXFR:
		return refuse(dns.RcodeRefused)
	}
	return nil, true
}

// respond answers from the zone; nil: the host's resolver is to be asked, see forward.
func (s *Server) respond(q *query) []byte {
	a := s.zone.ask(q.msg.Question[0], q.client)
	if a.needsUpstream() {
		if s.policyOf(q.client) != clusterOnly {
			return nil
		}
		a = a.withoutUpstream()
	}
	return q.pack(q.reply(a))
}

// reply makes the message of an answer.
func (q *query) reply(a answer) *dns.Msg {
	m := new(dns.Msg).SetRcode(&q.msg, a.code)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.rrs, a.extra
	if a.ours && len(a.rrs) == 0 && a.code != dns.RcodeRefused {
		m.Ns = []dns.RR{authority()}
	}
	return m
}

// pack writes a message as large as the client takes it; the rest is for TCP.
func (q *query) pack(m *dns.Msg) []byte {
	m.Compress = len(m.Answer)+len(m.Extra) > 1
	size := dns.MinMsgSize
	if o := q.msg.IsEdns0(); o != nil {
		size = min(max(size, int(o.UDPSize())), maxUDP)
		m.SetEdns0(maxUDP, false)
	}
	if q.network == "tcp" {
		size = dns.MaxMsgSize
	}
	if len(m.Answer) > 8 { // fewer always fit
		m.Truncate(size)
	}
	out, err := m.Pack()
	if err != nil { // a name that cannot be written
		out, _ = new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure).Pack()
	}
	return out
}

// forward answers what the zone alone cannot. No other path leads to the host's resolver.
func (s *Server) forward(ctx context.Context, q *query) []byte {
	ctx, cancel := context.WithTimeout(ctx, s.forwardTimeout)
	defer cancel()
	policy := s.awaitPolicy(ctx, q.client)
	a := s.zone.ask(q.msg.Question[0], q.client)
	switch {
	case policy == undecided && (!a.ours || a.follow != ""):
		return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure))
	case policy != forwarded:
		a = a.withoutUpstream()
	case a.ours && a.unsure && s.elsewhere(ctx, q.msg.Question[0].Name):
		a.code = dns.RcodeNameError
	case a.ours && a.follow != "":
		s.follow(ctx, q, &a)
	case !a.ours:
		reply, err := s.host.exchange(ctx, q.raw, q.network)
		if err != nil {
			s.failed(err)
			return q.pack(new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure))
		}
		return reply
	}
	return q.pack(q.reply(a))
}

// elsewhere reports whether a name of the zone that is not known here is one that the host
// finds in the domains that it searches. The client finds it there, too, if it is told that
// ours does not exist; while it is not, it goes no further.
func (s *Server) elsewhere(ctx context.Context, full string) bool {
	short, network, _ := strings.Cut(full, ".")
	_, search := s.host.config()
	if strings.Count(network, ".") != 1+strings.Count(Domain, ".") {
		return false // nothing that a search leads to
	}
	for _, domain := range search {
		m := new(dns.Msg).SetQuestion(short+"."+domain, dns.TypeA)
		if r, err := s.exchange(ctx, m); err == nil && r.Rcode == dns.RcodeSuccess {
			return true
		}
	}
	return false
}

// follow adds what an alias stands for outside the zone.
func (s *Server) follow(ctx context.Context, q *query, a *answer) {
	r, err := s.exchange(ctx, new(dns.Msg).SetQuestion(a.follow, q.msg.Question[0].Qtype))
	if err != nil {
		s.failed(err)
		a.code = dns.RcodeServerFailure
		return
	}
	a.code, a.rrs = r.Rcode, append(a.rrs, r.Answer...)
}

// exchange asks the host's resolver a question of our own, by TCP what does not fit.
func (s *Server) exchange(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	raw, err := m.SetEdns0(maxUDP, false).Pack()
	if err != nil {
		return nil, err
	}
	out := new(dns.Msg)
	for _, network := range []string{"udp", "tcp"} {
		reply, err := s.host.exchange(ctx, raw, network)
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
