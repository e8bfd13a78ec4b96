package server

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// foundBySearch reports whether the client's resolver, which made full by appending one of
// Stellar's search domains, would find the name further down its search list. It gets there
// only after NXDOMAIN.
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
	// Last comes the name as typed. A single label, such as app, may exist as a top-level domain.
	r, err := s.exchange(ctx, client, new(dns.Msg).SetQuestion(short+".", dns.TypeA))
	return err == nil && r.Rcode == dns.RcodeSuccess && (len(r.Answer) > 0 || strings.Contains(short, "."))
}
