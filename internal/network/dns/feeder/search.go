package feeder

import (
	"net/netip"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// maxSearchDomains is the maximum number of search domains outside the cluster that are recorded for one container.
const maxSearchDomains = 6

// SetSearch records the DNS search domains of the container at addr. The valid domains outside the cluster become the
// container's Host.Search.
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
