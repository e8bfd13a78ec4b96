package server

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// TestAwaitsClientsProject checks that a query from a container that is not in the zone yet is delayed, so that the
// answer can prefer the container's own compose project.
func TestAwaitsClientsProject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := ipam.Service{Name: "db", Ready: true}
		s := &Server{zone: zoneOfHosts(
			leaseHost("172.16.0.2", "shop-db", db, ipam.LeaseNames{Project: "shop"}),
			leaseHost("172.16.0.3", "blog-db", db, ipam.LeaseNames{Project: "blog"}),
		)}
		s.settings.Store(&zone.Settings{Listen: addr("172.16.0.1")})
		want := func(when, client, want string, wait time.Duration) {
			t.Helper()
			q, began := &query{client: addr(client), msg: *new(dns.Msg).SetQuestion("db.", dns.TypeA)}, time.Now()
			s.awaitClient(t.Context(), q)
			got, waited := dnstest.Values(s.zone.Resolve(q.msg.Question[0], q.client).RRs), time.Since(began)
			if got != want || waited < wait || waited > wait+clientInterval {
				t.Errorf("%s: %q after %s, want %q after %s", when, got, waited, want, wait)
			}
		}
		start := func(at string) {
			time.AfterFunc(zone.ClientTimeout/2, func() {
				s.zone.Apply(zone.Update{Hosts: []zone.Host{leaseHost(at, "app", ipam.Service{}, ipam.LeaseNames{Project: "blog"})}})
			})
		}
		const ambiguous = ""
		want("without an agent", "172.16.0.4", ambiguous, 0)
		s.feeds.Add(1)
		start("172.16.0.4")
		want("a container that is starting", "172.16.0.4", "172.16.0.3", zone.ClientTimeout/2)
		want("a client without a host", "172.16.0.5", ambiguous, zone.ClientTimeout)
		want("its next query", "172.16.0.5", ambiguous, 0)
		s.zone.Apply(zone.Update{Gone: []netip.Addr{addr("172.16.0.4")}})
		start("172.16.0.4")
		want("a container that restarts", "172.16.0.4", "172.16.0.3", zone.ClientTimeout/2)
	})
}
