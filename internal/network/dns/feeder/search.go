package feeder

import (
	"net/netip"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// maxSearchDomains limits how many DNS search domains are recorded for one container. Stellar's own search domains do
// not count.
const maxSearchDomains = 6

// SetSearch records the DNS search domains of the container at addr, for its Host.Search. It skips invalid domains and
// Stellar's own domains (zone.Domain and its subdomains).
func (a *Announcer) SetSearch(addr netip.Addr, domains []string) {
	var outside []string
	for _, d := range domains {
		d = dns.CanonicalName(d)
		if _, ok := dns.IsDomainName(d); ok && !dns.IsSubDomain(zone.Domain, d) && len(outside) < maxSearchDomains {
			outside = append(outside, d)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.search[addr], a.dirty[addr] = outside, true
	a.Changed()
}
