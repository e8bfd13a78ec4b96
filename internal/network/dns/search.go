package dns

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// maxSearchDomains bounds how many of a container's own search domains a query is tried in.
const maxSearchDomains = 6

// SetSearch records the search list of the container at addr, for its Host.Search.
func (a *Announcer) SetSearch(addr netip.Addr, domains []string) {
	var outside []string
	for _, d := range domains {
		d = dns.CanonicalName(d)
		if _, ok := dns.IsDomainName(d); ok && !dns.IsSubDomain(Domain, d) && len(outside) < maxSearchDomains {
			outside = append(outside, d)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.search[addr], a.dirty[addr] = outside, true
	a.Changed()
}

// foundBySearch reports whether the client's resolver, which made full by appending one of
// Stellar's search domains, would find the name further down its search list. It gets there
// only after NXDOMAIN.
func (s *Server) foundBySearch(ctx context.Context, full string, client netip.Addr) bool {
	short, own, ok := s.zone.trimSearch(strings.ToLower(full), client)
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

// trimSearch returns full without the first of the client's search domains that it ends in, and
// the client's domains outside the cluster.
func (z *Zone) trimSearch(full string, client netip.Addr) (short string, outside []string, ok bool) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	if len(v.networks) == 0 {
		v.networks = []string{ipam.DefaultNetwork}
	}
	for _, domain := range Search(v.networks[0]) {
		if short, ok = strings.CutSuffix(full, "."+domain+"."); ok {
			return short, v.host.Search, true
		}
	}
	return "", nil, false
}

// inNextDomain reports whether full is in a client's first search domain and is answered in the
// second: db.prod, or a container of a later network. The caller has locked z.
func (z *Zone) inNextDomain(full string, v view) bool {
	if len(v.networks) == 0 {
		return false
	}
	short, ok := strings.CutSuffix(full, "."+v.networks[0]+"."+Domain)
	if !ok {
		return false
	}
	typed := short + "." + Domain
	next := z.expand(typed, v)
	return (next != typed || strings.Contains(short, ".")) && z.exists(next) && !z.hidden(next, v.source)
}
