package server

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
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

// TestOwnServiceHasDockersIPv6Address asks for a service that another project in a dual-stack network has too. Stellar must
// answer in Docker's place, but with the IPv6 address that only Docker knows.
func TestOwnServiceHasDockersIPv6Address(t *testing.T) {
	t.Parallel()
	local := zone.Local{Node: nodeA}
	var hosts []zone.Host
	for i, c := range []struct{ id, project, service string }{{"aaaaaaaaaaaa", "shop", "app"}, {neighbourID, "shop", "db"}, {"cccccccccccc", "blog", "db"}} {
		name := c.project + "-" + c.service
		h := leaseHost(fmt.Sprint("172.16.0.", 2+i), name, ipam.Service{Name: c.service, Ready: true}, ipam.LeaseNames{Project: c.project, AAAA: true})
		h.Node, h.Owner = nodeA, "moby/"+c.id
		hosts = append(hosts, h)
		names := zone.LocalNames{DockerNetwork: "shop", Network: h.Network, Names: []string{name, c.service}, DockerNames: []string{name, c.service, c.id}}
		local.Containers = append(local.Containers, zone.LocalContainer{ID: c.id, Name: name, Project: c.project, Service: c.service, Networks: []zone.LocalNames{names}})
	}
	z := zoneOfHosts(hosts...)
	z.Apply(zone.Update{Local: &local})
	link := control.DockerLink{Network: ipam.DefaultNetwork, DockerNetwork: "shop", Lease: hosts[0].Addr, Connected: true}
	b := newRelayBedFor(t, z, control.Relay{Owner: hosts[0].Owner, Client: hosts[0].Addr, Links: []control.DockerLink{link}})
	link.Lease, link.Addr = hosts[1].Addr, addr("172.18.0.3")
	b.server.relays.mu.Lock()
	b.server.relays.byLease[link.Lease] = &control.Relay{Owner: hosts[1].Owner, Links: []control.DockerLink{link}}
	b.server.relays.mu.Unlock()
	for _, network := range []string{"udp", "tcp"} {
		// Retry, because queries go directly to Docker while the server's heartbeat is late.
		wait.Until(t, "db has its IPv6 address by "+network, func() error {
			return b.ns.Do(func() error {
				client := dns.Client{Net: network}
				reply, _, err := client.Exchange(new(dns.Msg).SetQuestion("db.", dns.TypeAAAA), dnsrelay.Resolver.String())
				if err != nil {
					return err
				}
				if dnstest.Values(reply.Answer) != neighbourIPv6 || reply.Answer[0].Header().Name != "db." {
					return fmt.Errorf("the answer is %v", reply.Answer)
				}
				return nil
			})
		})
	}
}
