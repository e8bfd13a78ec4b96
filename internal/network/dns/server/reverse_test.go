package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

const reverseClient = "172.16.0.2"

// zoneWithPeer returns the zone of nodeA, whose peer nodeB has a managed Docker network in the network "dev".
func zoneWithPeer() *zone.Zone {
	ofDocker := leaseHost("172.17.4.2", "web", ipam.Service{}, ipam.LeaseNames{})
	ofDocker.Node, ofDocker.Kind = nodeB, zone.KindDockerBridge
	z := zoneOfHosts(leaseHost(reverseClient, "db", ipam.Service{}, ipam.LeaseNames{}), ofDocker)
	subnets := []ipam.SubnetKey{{Network: "default", Prefix: netip.MustParsePrefix("172.16.4.0/24")}, {Network: "dev", Prefix: netip.MustParsePrefix("172.17.4.0/24")}}
	z.Apply(zone.Update{
		Networks: []zone.Network{
			{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/16"), Sees: []string{"dev"}}, {Name: "dev", Prefix: netip.MustParsePrefix("172.17.0.0/16")},
		},
		Machines:   []zone.Machine{{ID: nodeB, Name: "beta", At: netip.MustParseAddrPort("192.0.2.2:9640"), Overlay: addr("172.16.4.1")}},
		Origin:     zone.Origin{Peers: []zone.Peer{{ID: nodeB, Subnets: subnets}}},
		Unattached: []zone.Host{leaseHost("172.16.0.3", "job", ipam.Service{}, ipam.LeaseNames{})},
	})
	return z
}

func reverseQuery(t *testing.T, at string) *dns.Msg {
	t.Helper()
	name, err := dns.ReverseAddr(at)
	if err != nil {
		t.Fatal(err)
	}
	return new(dns.Msg).SetQuestion(name, dns.TypePTR)
}

func TestReverseLookupAwaitsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{})
		s.zone = zoneWithPeer()
		s.Apply(zone.Update{Settings: &zone.Settings{Listen: addr("172.16.0.1")}})
		want := func(what, at, want string, delay time.Duration) {
			t.Helper()
			raw, err := reverseQuery(t, at).Pack()
			if err != nil {
				t.Fatal(err)
			}
			q, began := &query{raw: raw, client: addr(reverseClient), network: "udp"}, time.Now()
			reply, done := s.first(q)
			if !done {
				reply = s.forward(t.Context(), q)
			}
			var m dns.Msg
			if err := m.Unpack(reply); err != nil {
				t.Fatal(err)
			}
			got, waited := dns.RcodeToString[m.Rcode]+" "+dnstest.Values(m.Answer), time.Since(began)
			if got != want || waited < delay || waited > delay+nameInterval {
				t.Errorf("%s: %q after %s, want %q after %s", what, got, waited, want, delay)
			}
		}
		const unknown, late = "NXDOMAIN ", nameTimeout / 2
		want("without an agent", "172.16.4.9", unknown, 0)
		s.feeds.Add(1)
		for what, at := range map[string]string{"a peer's job": "172.16.4.200", "a job on this node": "172.16.0.3"} {
			time.AfterFunc(late, func() {
				s.Apply(zone.Update{Hosts: []zone.Host{leaseHost(at, "job", ipam.Service{}, ipam.LeaseNames{})}})
			})
			want(what, at, "NOERROR job.default."+zone.Domain, late)
			want(what+", again", at, "NOERROR job.default."+zone.Domain, 0)
		}
		want("an unused address", "172.16.4.9", unknown, nameTimeout)
		want("Stellar's half", "172.17.4.127", unknown, nameTimeout)
		want("Docker's half", "172.17.4.128", unknown, 0)
		want("the gateway", "172.16.4.1", "NOERROR beta.node."+zone.Domain, 0)
		want("the subnet's own address", "172.16.4.0", unknown, 0)
		want("the transit address", "172.16.4.255", unknown, 0)
		want("an address that this node has not leased", "172.16.0.9", unknown, 0)
		want("a subnet that no node holds", "172.16.8.2", unknown, 0)
	})
}

// TestRelayAwaitsName looks up a new address from a Docker container. The container's other queries do not wait.
func TestRelayAwaitsName(t *testing.T) {
	t.Parallel()
	z := zoneWithPeer()
	link := control.DockerLink{Network: "default", DockerNetwork: "shop", Lease: addr(reverseClient)}
	b := newRelayBedFor(t, z, control.Relay{Owner: "default/db", Client: link.Lease, Links: []control.DockerLink{link}})
	b.server.feeds.Add(1)
	for _, network := range []string{"udp", "tcp"} {
		next := addr("172.16.4.2")
		// A loaded machine may exceed nameTimeout, so each attempt takes a new address.
		wait.Until(t, "the name arrives during a lookup by "+network, func() error {
			for z.Host(next).Name != "" {
				next = next.Next()
			}
			var c *dns.Conn
			b.must(b.ns.Do(func() error {
				socket, err := net.Dial(network, dnsrelay.Resolver.String())
				c = &dns.Conn{Conn: socket}
				return err
			}))
			defer func() { b.must(c.Close()) }()
			b.must(errors.Join(c.SetDeadline(time.Now().Add(wait.Timeout)), c.WriteMsg(reverseQuery(t, next.String()))))
			b.ask(network, "db.default."+zone.Domain) // The relay has read the first query when it answers this one.
			z.Apply(zone.Update{Hosts: []zone.Host{leaseHost(next.String(), "job", ipam.Service{}, ipam.LeaseNames{})}})
			reply, err := c.ReadMsg()
			if err == nil && dnstest.Values(reply.Answer) != "job.shop." {
				err = fmt.Errorf("the answer is %v", reply.Answer)
			}
			return err
		})
	}
}
