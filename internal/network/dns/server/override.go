package server

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// keepOverride corrects an upstream reply about an overridden name, such as the reply to a query for MX records. It
// returns all other replies unchanged.
//
// A cache applies two kinds of reply to every record type of a name. After NXDOMAIN it would deny the override's address
// (RFC 2308, section 5), and after a CNAME record it would look up the public address.
func (s *Server) keepOverride(reply []byte, client netip.Addr) []byte {
	question, ok := questionOf(reply)
	if !ok || !s.zone.Resolve(question, client).OverridesOtherTypes {
		return reply
	}
	var m dns.Msg
	if m.Unpack(reply) != nil {
		return reply
	}
	// Names such as _acme-challenge.example.com are no hosts, and ACME clients need to see their CNAME records.
	isHostName := !strings.Contains("."+question.Name, "._")
	isAlias := slices.ContainsFunc(m.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeCNAME })
	isDenied := m.Rcode == dns.RcodeNameError
	switch {
	case isAlias && isHostName:
		m.Answer = withoutAliases(m.Answer, question)
	case isAlias || !isDenied:
		return reply
	}
	if isDenied {
		m.Rcode = dns.RcodeSuccess
	}
	// DNSSEC's proofs no longer fit the reply.
	m.Ns = slices.DeleteFunc(m.Ns, func(rr dns.RR) bool { return rr.Header().Rrtype != dns.TypeSOA })
	m.AuthenticatedData, m.Compress = false, true
	corrected, err := m.Pack()
	if err != nil {
		return reply
	}
	return corrected
}

// questionOf decodes only the question of a wire-format message.
func questionOf(raw []byte) (_ dns.Question, ok bool) {
	name, end, err := dns.UnpackDomainName(raw, headerSize)
	if err != nil || len(raw) < end+4 {
		return dns.Question{}, false
	}
	return dns.Question{Name: name, Qtype: binary.BigEndian.Uint16(raw[end:]), Qclass: binary.BigEndian.Uint16(raw[end+2:])}, true
}

// withoutAliases returns the records at the end of a CNAME chain under the queried name. It omits SOA and NS records,
// which would make that name look like a zone.
func withoutAliases(chain []dns.RR, q dns.Question) (records []dns.RR) {
	if q.Qtype == dns.TypeCNAME || q.Qtype == dns.TypeSOA || q.Qtype == dns.TypeNS {
		return nil
	}
	ttl := chain[0].Header().Ttl
	for _, rr := range chain {
		h := rr.Header()
		ttl = min(ttl, h.Ttl)
		if h.Rrtype == q.Qtype {
			h.Name, h.Ttl = q.Name, ttl
			records = append(records, rr)
		}
	}
	return records
}
