package server

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// foundBySearch reports whether a later entry of the client's search list would resolve the name that the client is
// looking up. full is that name with one of Stellar's search domains appended. The client's resolver tries the later
// entries only if it gets NXDOMAIN for full.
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
	// Finally, the resolver tries the name without a search domain. A single label counts only if it has records,
	// because a label such as app may also exist as a top-level domain.
	r, err := s.exchange(ctx, client, new(dns.Msg).SetQuestion(short+".", dns.TypeA))
	if err != nil || r.Rcode != dns.RcodeSuccess {
		return false
	}
	return len(r.Answer) > 0 || strings.Contains(short, ".")
}
