package server

import (
	"path"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// Only Docker knows the IPv6 addresses in a connected network. But Stellar must answer some queries for a neighbour
// itself, as when another compose project has a service of the same name. For an AAAA query, the relay then asks Docker
// for the right container by its ID.

// neighbourQuery returns a query for Docker's DNS server, if the answer `a` lacks the IPv6 address of a container in one
// of the client's connected networks. Otherwise it returns nil. Of several such containers, it picks one.
func (s *Server) neighbourQuery(q dns.Question, a zone.Answer, r *control.Relay) []byte {
	isEmpty := a.Code == dns.RcodeSuccess && len(a.RRs) == 0
	if q.Qtype != dns.TypeAAAA || !isEmpty || zone.InZone(strings.ToLower(q.Name)) {
		return nil
	}
	_, full, _ := splitDockerName(q.Name, r)
	_, leases := s.resolveAs(q, full, r.Client)
	for _, lease := range leases {
		h := s.zone.Host(lease)
		id := dockerstate.ShortID(path.Base(h.Owner))
		if !h.AAAA || !s.zone.DockerResolves(id, lease, r.HasLink) {
			continue
		}
		if raw, err := new(dns.Msg).SetQuestion(id+"."+r.DockerNetwork(h.Network)+".", dns.TypeAAAA).Pack(); err == nil {
			return raw
		}
	}
	return nil
}

// withNeighbourAddrs adds the addresses in Docker's reply for a neighbourQuery to the answer for q.
func withNeighbourAddrs(a zone.Answer, q dns.Question, reply []byte) zone.Answer {
	var m dns.Msg
	if m.Unpack(reply) != nil {
		return a
	}
	for _, rr := range m.Answer {
		if record, ok := rr.(*dns.AAAA); ok {
			record.Hdr.Name, record.Hdr.Ttl = q.Name, 0
			a.RRs = append(a.RRs, record)
		}
	}
	return a
}
