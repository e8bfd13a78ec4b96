package server

import (
	"cmp"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
)

// maxDatagram is the largest UDP payload over IPv4. Clients are on this host, so the server honours any EDNS buffer size up
// to this limit.
const maxDatagram = 65507

// query holds a client's DNS query while it is being answered.
type query struct {
	raw     []byte
	msg     dns.Msg
	client  netip.Addr
	network string  // "udp" or "tcp"
	local   bool    // The query came through the control socket or a relay, on behalf of client.
	out     dns.Msg // storage that the reply method reuses
	buffer  []byte  // an optional buffer for the encoded reply
}

// read decodes and validates the query. ok is false if the message must be dropped. If final is not nil, it is the error reply to send.
func (q *query) read() (final *dns.Msg, ok bool) {
	if err := q.msg.Unpack(q.raw); err != nil {
		if len(q.raw) < 12 || q.raw[2]&0x80 != 0 {
			return nil, false
		}
		return new(dns.Msg).SetRcodeFormatError(&dns.Msg{MsgHdr: dns.MsgHdr{Id: uint16(q.raw[0])<<8 | uint16(q.raw[1])}}), true
	}
	m := &q.msg
	refuse := func(code int) (*dns.Msg, bool) { return new(dns.Msg).SetRcode(m, code), true }
	switch opt := m.IsEdns0(); {
	case m.Response:
		return nil, false
	case opt != nil && slices.ContainsFunc(m.Extra, func(rr dns.RR) bool { return rr != opt && rr.Header().Rrtype == dns.TypeOPT }):
		return refuse(dns.RcodeFormatError) // RFC 6891, 6.1.1
	case opt != nil && opt.Version() != 0:
		return refuse(dns.RcodeBadVers)
	case m.Opcode != dns.OpcodeQuery:
		return refuse(dns.RcodeNotImplemented)
	case len(m.Question) != 1:
		return refuse(dns.RcodeFormatError)
	case m.Question[0].Qclass != dns.ClassINET, m.Question[0].Qtype == dns.TypeAXFR, m.Question[0].Qtype == dns.TypeIXFR:
		return refuse(dns.RcodeRefused)
	}
	return nil, true
}

// maxSize returns the size of the largest reply that the client accepts.
func (q *query) maxSize() int {
	if q.network == "tcp" {
		return dns.MaxMsgSize
	}
	if opt := q.msg.IsEdns0(); opt != nil {
		return min(max(dns.MinMsgSize, int(opt.UDPSize())), maxDatagram)
	}
	return dns.MinMsgSize
}

// pack encodes a reply in at most maxSize bytes.
func (q *query) pack(m *dns.Msg) []byte {
	m.Compress = len(m.Answer)+len(m.Extra) > 1
	if opt := q.msg.IsEdns0(); opt != nil && m.IsEdns0() == nil {
		m.SetEdns0(maxQuestion, opt.Do())
	}
	out, err := m.PackBuffer(q.buffer)
	if err == nil && len(out) > q.maxSize() {
		q.truncate(m)
		out, err = m.Pack()
	}
	if err != nil { // The reply has a name that cannot be encoded.
		out, _ = new(dns.Msg).SetRcode(&q.msg, dns.RcodeServerFailure).Pack()
	}
	return out
}

// truncate drops the records that do not fit. Dropping only supplementary records does not set the TC bit (RFC 2181, 9).
func (q *query) truncate(m *dns.Msg) {
	q.sortTargets(m.Answer)
	answers, authorities, truncated := len(m.Answer), len(m.Ns), m.Truncated
	m.Truncate(q.maxSize())
	lostAnswers := len(m.Answer) < answers
	lostAuthority := answers == 0 && len(m.Ns) < authorities
	m.Truncated = truncated || lostAnswers || lostAuthority
}

// sortTargets sorts SRV records in a pseudo-random order that is stable for each client. HAProxy needs a stable order,
// because it drops any server that is missing from a truncated answer. If the records rotated, HAProxy would replace
// all its servers on every query.
func (q *query) sortTargets(rrs []dns.RR) {
	ranks := map[dns.RR]uint64{} // CNAME records get rank 0, so they stay in front.
	for _, rr := range rrs {
		if srv, ok := rr.(*dns.SRV); ok {
			h := fnv.New32a()
			_, _ = h.Write(append(q.client.AsSlice(), srv.Target...))
			ranks[rr] = (uint64(srv.Priority)+1)<<32 | uint64(h.Sum32())
		}
	}
	slices.SortStableFunc(rrs, func(a, b dns.RR) int { return cmp.Compare(ranks[a], ranks[b]) })
}
