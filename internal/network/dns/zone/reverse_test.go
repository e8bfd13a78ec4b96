package zone

import (
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

func TestReverseRecordHasHostname(t *testing.T) {
	t.Parallel()
	z := zoneOfNetworks(
		memberHosts(2, "shop", "queue", "edge", ipam.LeaseNames{Primary: "queue", Secondary: "Rabbit1", Hostname: "Rabbit1"}),
		memberHosts(3, "shop", "db", "edge", ipam.LeaseNames{Primary: "shop-db-3", Secondary: "pg"}),
		memberHosts(4, "shop", "web", "edge", ipam.LeaseNames{Hostname: "rabbit1"}), // The container does not have that name.
	)
	wantResolved(t, z, "172.20.0.3", dns.TypePTR, map[string]string{
		"2.0.20.172.in-addr.arpa": "rabbit1.edge." + Domain,
		"3.0.20.172.in-addr.arpa": "shop-db-3.edge." + Domain,
		"4.0.20.172.in-addr.arpa": "shop-web-4.edge." + Domain,
	})
	wantResolved(t, z, "172.20.0.3", dns.TypeA, map[string]string{"rabbit1.edge.stellar.internal": "172.20.0.2"})
}
