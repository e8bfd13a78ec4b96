package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// TestNeighbourInConnectedNetwork looks up a local container while the server does not know its Docker address, as
// during a connect or a disconnect. The client must not get the container's lease, which may be about to disappear.
func TestNeighbourInConnectedNetwork(t *testing.T) {
	t.Parallel()
	app, db := addr("10.64.0.2"), addr("10.64.0.3")
	relayOf := func(name string, lease, docker netip.Addr) *control.Relay {
		link := control.DockerLink{Network: "shop", DockerNetwork: "shop", Lease: lease, Addr: docker, Connected: true}
		return &control.Relay{Owner: name, Client: lease, DockerNames: []string{"app", "db"}, Links: []control.DockerLink{link}}
	}
	for state, relay := range map[string]*control.Relay{"without a relay": nil, "without an address": relayOf("db", db, netip.Addr{})} {
		s := New(Config{})
		s.Apply(zone.Update{
			Settings: &zone.Settings{Listen: addr("10.65.0.1")}, Networks: []zone.Network{{Name: "shop", Prefix: netip.MustParsePrefix("10.64.0.0/16")}},
			Hosts: []zone.Host{
				{Addr: app, Network: "shop", Node: nodeA, Name: "app", Owner: "app"},
				{Addr: db, Network: "shop", Node: nodeA, Name: "db", Owner: "db"},
				{Addr: addr("10.64.1.2"), Network: "shop", Node: nodeB, Name: "web", Owner: "web"},
			},
		})
		s.relays.byLease[db] = relay
		for name, wantOurs := range map[string]bool{"db.": false, "db.shop.": false, "web.": true} {
			a, ours := s.answerInDocker(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, relayOf("app", app, addr("172.18.0.2")))
			if ours != wantOurs {
				t.Errorf("db %s: Stellar answers %s: %t (%v), want %t", state, name, ours, a.RRs, wantOurs)
			}
		}
	}
}
