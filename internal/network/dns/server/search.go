package server

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// foundBySearch reports whether the client's resolver would find a name by continuing through its DNS search list. The
// parameter full is the queried name, which ends in one of Stellar's search domains. The resolver continues with the
// remaining search domains only if this query gets NXDOMAIN.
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
	// Like the client's resolver, finally try the name without a search domain. A name without dots counts as found
	// only if the reply has records: a name such as "app" is also a top-level domain, and gets an empty NOERROR reply.
	r, err := s.exchange(ctx, client, new(dns.Msg).SetQuestion(short+".", dns.TypeA))
	if err != nil || r.Rcode != dns.RcodeSuccess {
		return false
	}
	return len(r.Answer) > 0 || strings.Contains(short, ".")
}
