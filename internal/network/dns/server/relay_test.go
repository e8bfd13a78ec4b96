package server

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// TestAnswerInDocker: Docker keeps each name for which the zone knows no other container. TestDockerNames in package integration has the sockets.
func TestAnswerInDocker(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	host := func(last int, name, network string, node byte, services ...string) zone.Host {
		h := zone.Host{Addr: addr(fmt.Sprint("10.64.", node, ".", last)), Network: network, Node: nodeA, Name: name, Owner: name, Services: services, Project: "shop"}
		if node > 0 {
			h.Node = nodeB
		}
		return h
	}
	s.Apply(zone.Update{
		Settings: &zone.Settings{Listen: addr("10.65.0.1")}, Networks: []zone.Network{{Name: "shop-default", Prefix: netip.MustParsePrefix("10.64.0.0/16")}},
		Hosts: []zone.Host{
			host(2, "app", "shop-default", 0), host(3, "web-1", "shop-default", 0, "web"), host(2, "web-2", "shop-default", 1, "web"),
			host(4, "cache", "shop-default", 0, "labelled"), host(5, "late", "shop-default", 0), host(3, "db", "shop-default", 1),
		},
	})
	onBridge := func(last int, name string, known ...string) *control.Relay {
		lease := addr(fmt.Sprint("10.64.0.", last))
		r := &control.Relay{Owner: name, Client: lease, DockerNames: known, Links: []control.DockerLink{{"shop-default", "shop_default", lease, addr(fmt.Sprint("10.64.0.", 128+last))}}}
		s.relays.byLease[lease] = r
		return r
	}
	app := onBridge(2, "app", "app", "cache", "stopped", "web", "web-1")
	onBridge(3, "web-1")
	onBridge(4, "cache")
	onBridge(5, "late", "late")
	for name, want := range map[string][]string{ // nil: Docker answers
		"cache.": nil, "stopped.": nil, "late.": nil, "www.example.test.": nil, "cache.shop_default.": nil,
		"db.": {"10.64.1.3"}, "DB.shop_default.": {"10.64.1.3"}, "web.": {"10.64.0.131", "10.64.1.2"},
		"labelled.": {"10.64.0.132"}, "cache.shop-default.stellar.internal.": {"10.64.0.132"},
	} {
		a, ours := s.answerInDocker(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, app)
		var got []string
		for _, rr := range a.RRs {
			if got = append(got, dns.Field(rr, 1)); rr.Header().Name != name {
				t.Errorf("%s is answered with %v", name, rr)
			}
		}
		if slices.Sort(got); ours != (want != nil) || !slices.Equal(got, want) {
			t.Errorf("%s: got %v (%t), want %v", name, got, ours, want)
		}
	}
	if a, ours := s.answerInDocker(dns.Question{Name: "db.", Qtype: dns.TypeAAAA, Qclass: dns.ClassINET}, app); !ours || a.Code != dns.RcodeSuccess || len(a.RRs) > 0 {
		t.Errorf("the AAAA query for another machine's name leaves the host: %+v, %t", a, ours)
	}
}
