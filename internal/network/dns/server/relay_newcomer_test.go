package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// TestNewNeighbourHasDockersRecords asks for a container that has started after the client. The client's list of
// Docker's names lacks the container, and only Docker knows the container's IPv6 address.
func TestNewNeighbourHasDockersRecords(t *testing.T) {
	t.Parallel()
	dualStack := func(*twoHosts) {}
	onlyIPv6 := func(b *twoHosts) {
		for _, relay := range b.relays.byLease {
			relay.Links[0].Addr = netip.Addr{}
		}
	}
	withoutRelay := func(b *twoHosts) { clear(b.relays.byLease) }
	for state, prepare := range map[string]func(*twoHosts){"dual stack": dualStack, "only IPv6": onlyIPv6, "before its relay": withoutRelay} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			b := newTwoHosts(Config{}, nil,
				testContainer{name: "client", networks: []string{"apps", "back"}},
				testContainer{name: "db", aliases: []string{"store"}},
				testContainer{name: "both", networks: []string{"apps", "back"}},
				testContainer{name: "web-1", service: "web", label: "web"},
				testContainer{name: "web-2", service: "web", label: "web", remote: true},
				testContainer{name: "queue-1", label: "queue"},
				testContainer{name: "far", remote: true})
			b.Apply(zone.Update{IPv6: &zone.IPv6{}})
			b.client.DockerNames = []string{"client"}
			prepare(b)
			for _, tt := range []struct {
				name string
				kind uint16
				want string
			}{
				{"db.", dns.TypeAAAA, byDocker},
				{"db.", dns.TypeA, byDocker},
				{"DB.apps.", dns.TypeAAAA, byDocker},
				{"store.", dns.TypeAAAA, byDocker},
				{"both.", dns.TypeAAAA, byDocker},
				{"both.back.", dns.TypeA, byDocker},
				{"web.", dns.TypeAAAA, byDocker},
				{"web.", dns.TypeA, "here/web-1 there/web-2"},
				{"queue.", dns.TypeA, "here/queue-1"}, // Docker does not know the names in Stellar's labels.
				{"far.", dns.TypeAAAA, ""},
				{"far.", dns.TypeA, "there/far"},
				{"3.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.7.7.d.f.ip6.arpa.", dns.TypePTR, byDocker},
			} {
				if got := b.resolve(tt.name, tt.kind); got != tt.want {
					t.Errorf("%s %s leads to %q, want %q", dns.TypeToString[tt.kind], tt.name, got, tt.want)
				}
			}
		})
	}
}
