package server

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// searchZone looks for a dotted name, such as db.staging, under the cluster's domain. glibc does that by its search
// list. But musl searches no name with a dot, and a Docker container's list lacks the domain.
//
// The search skips an override's record. A client to which that record does not apply keeps the public answer.
func (s *Server) searchZone(q dns.Question, client netip.Addr) (_ zone.Answer, found bool) {
	if strings.Count(q.Name, ".") < 2 || s.zone.HasOverrideRecord(q.Name) {
		return zone.Answer{}, false
	}
	a, addrs := s.resolveAs(q, q.Name+zone.Domain, client)
	hasRecords := len(a.RRs)+len(addrs) > 0
	return a, a.Ours && a.Code == dns.RcodeSuccess && hasRecords
}

// foundBySearch reports whether a later entry in the client's DNS search list would resolve the queried name. For
// example, after a query for nas.default.stellar.internal, the client may find nas.corp.example. The client continues
// its search only if the current query gets NXDOMAIN.
func (s *Server) foundBySearch(ctx context.Context, full string, client netip.Addr) bool {
	short, own, ok := s.zone.TrimSearch(strings.ToLower(full), client)
	if !ok {
		return false
	}
	_, host := s.host.config()
	for _, domain := range slices.Concat(own, slices.DeleteFunc(slices.Clone(host), func(d string) bool { return slices.Contains(own, d) })) {
		if r, err := s.exchange(ctx, client, new(dns.Msg).SetQuestion(short+"."+domain, dns.TypeA)); err == nil && r.Rcode == dns.RcodeSuccess {
			return true
		}
	}
	// Finally, try the name without a search domain, as the client's resolver would.
	r, err := s.exchange(ctx, client, new(dns.Msg).SetQuestion(short+".", dns.TypeA))
	if err != nil || r.Rcode != dns.RcodeSuccess {
		return false
	}
	// A name without dots counts as found only if the reply has a record. NOERROR alone proves nothing: "app" gets an
	// empty NOERROR reply merely because .app is a top-level domain.
	return len(r.Answer) > 0 || strings.Contains(short, ".")
}
