package server

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// TestAnswerInDocker checks that a query is left to Docker if Docker already knows every container with the queried
// name. TestDockerNames in package integration tests the same behavior over real sockets.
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
		Splits: project.Splits{"shop": {nodeA, nodeB}},
		Hosts: []zone.Host{
			host(2, "app", "shop-default", 0), host(3, "web-1", "shop-default", 0, "web"), host(2, "web-2", "shop-default", 1, "web"),
			host(4, "cache", "shop-default", 0, "labelled"), host(5, "late", "shop-default", 0), host(3, "db", "shop-default", 1),
		},
	})
	onBridge := func(last int, name string, known ...string) *control.Relay {
		lease := addr(fmt.Sprint("10.64.0.", last))
		r := &control.Relay{Owner: name, Client: lease, DockerNames: known, Links: []control.DockerLink{{Network: "shop-default", DockerNetwork: "shop_default", Lease: lease, Addr: addr(fmt.Sprint("10.64.0.", 128+last))}}}
		s.relays.byLease[lease] = r
		return r
	}
	app := onBridge(2, "app", "app", "cache", "stopped", "web", "web-1")
	onBridge(3, "web-1")
	onBridge(4, "cache")
	onBridge(5, "late", "late")
	for name, want := range map[string][]string{ // nil means that the query is left to Docker
		"cache.": nil, "stopped.": nil, "late.": nil, "www.example.test.": nil, "cache.shop_default.": nil,
		"db.": {"10.64.1.3"}, "DB.shop_default.": {"10.64.1.3"}, "web.": {"10.64.0.131", "10.64.1.2"},
		"labelled.": {"10.64.0.132"}, "cache.shop-default.stellar.internal.": {"10.64.0.132"},
	} {
		a, ours := s.answerInDocker(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, app)
		var got []string
		for _, rr := range a.RRs {
			got = append(got, dns.Field(rr, 1))
			if rr.Header().Name != name {
				t.Errorf("%s is answered with %v", name, rr)
			}
		}
		slices.Sort(got)
		if ours != (want != nil) || !slices.Equal(got, want) {
			t.Errorf("%s: got %v (%t), want %v", name, got, ours, want)
		}
	}
	for name, want := range map[string]string{"3.1.64.10": "db.shop_default.", "131.0.64.10": ""} {
		a, ours := s.answerInDocker(dns.Question{Name: name + zone.Reverse, Qtype: dns.TypePTR}, app)
		if got := dnstest.Values(a.RRs); got != want || ours != (want != "") {
			t.Errorf("PTR %s: got %q (%t), want %q", name, got, ours, want)
		}
	}
	if a, ours := s.answerInDocker(dns.Question{Name: "db.", Qtype: dns.TypeAAAA, Qclass: dns.ClassINET}, app); !ours || a.Code != dns.RcodeSuccess || len(a.RRs) > 0 {
		t.Errorf("the AAAA query for another machine's name leaves the host: %+v, %t", a, ours)
	}
}

// TestOwnServiceInDocker looks up "db", a service in the client's own compose project. If Docker could answer with
// another project's db, the query must not be passed to Docker.
func TestOwnServiceInDocker(t *testing.T) {
	t.Parallel()
	db := func(at, project string, node ipam.NodeID) zone.Host {
		return zone.Host{Addr: addr(at), Network: "default", Node: node, Name: project + "-db", Services: []string{"db"}, Project: project}
	}
	app := leaseHost("172.16.0.2", "app", ipam.Service{}, ipam.LeaseNames{Project: "shop"})
	local, remote, namesake := db("172.16.0.3", "shop", nodeA), db("172.16.4.3", "shop", nodeB), db("172.16.0.4", "blog", nodeA)
	gone, stopped := []netip.Addr{local.Addr, remote.Addr}, []zone.Host{local}
	const docker = "Docker answers"
	for _, tt := range []struct {
		name  string
		hosts []zone.Host
		then  zone.Update
		want  string
	}{
		{"elsewhere", []zone.Host{remote}, zone.Update{}, "172.16.4.3"},
		{"stopped elsewhere", []zone.Host{remote}, zone.Update{Gone: gone, Placed: zone.PlacedServices{"shop": {"db": true}}}, ""},
		{"recorded elsewhere", []zone.Host{namesake}, zone.Update{Placed: zone.PlacedServices{"shop": {"db": true}}}, ""},
		{"here", []zone.Host{local}, zone.Update{}, docker},
		{"stopped here", []zone.Host{local}, zone.Update{Gone: gone, Unattached: stopped}, docker},
		{"beside a namesake", []zone.Host{local, namesake}, zone.Update{}, "172.16.0.3"},
		{"stopped beside a namesake", []zone.Host{local, namesake}, zone.Update{Gone: gone, Unattached: stopped}, ""},
		{"recorded here beside a namesake", []zone.Host{namesake}, zone.Update{Placed: zone.PlacedServices{"shop": {"db": false}}}, ""},
		{"being recreated beside a namesake", []zone.Host{local, namesake}, zone.Update{Gone: gone}, ""},
		{"only the namesake", []zone.Host{namesake}, zone.Update{}, docker},
	} {
		s := New(Config{})
		s.zone = zoneOfHosts(append(tt.hosts, app)...)
		s.Apply(zone.Update{Splits: project.Splits{"shop": {nodeA, nodeB}}, Local: &zone.Local{Node: nodeA}})
		s.Apply(tt.then)
		for _, h := range []zone.Host{app, local, namesake} {
			link := control.DockerLink{Network: "default", DockerNetwork: "shared", Lease: h.Addr, Addr: h.Addr}
			s.relays.byLease[h.Addr] = &control.Relay{Owner: h.Owner, Client: h.Addr, DockerNames: []string{"db"}, Links: []control.DockerLink{link}}
		}
		a, ours := s.answerInDocker(dns.Question{Name: "db.", Qtype: dns.TypeA}, s.relays.byLease[app.Addr])
		_, oursAAAA := s.answerInDocker(dns.Question{Name: "db.", Qtype: dns.TypeAAAA}, s.relays.byLease[app.Addr])
		got := docker
		if ours {
			got = dnstest.Values(a.RRs)
		}
		if got != tt.want || oursAAAA != ours {
			t.Errorf("%s: got %q, want %q; Stellar answers AAAA: %t", tt.name, got, tt.want, oursAAAA)
		}
	}
}

// TestNamesakeByNetwork uses two compose projects that each have a service db. It checks that a client can reach the
// other project's db as db.NETWORK, even if NETWORK is the first of the client's networks.
func TestNamesakeByNetwork(t *testing.T) {
	t.Parallel()
	db, shop := ipam.Service{Name: "db", Ready: true}, ipam.LeaseNames{Project: "shop"}
	app, own := leaseHost("172.16.0.2", "app", ipam.Service{}, shop), leaseHost("172.17.0.3", "shop-db", db, shop)
	app.Networks, own.Node = []string{"default", "dev"}, nodeB
	s := New(Config{})
	s.zone = zoneOfHosts(app, own, leaseHost("172.16.0.4", "blog-db", db, ipam.LeaseNames{Project: "blog"}))
	s.Apply(zone.Update{Splits: project.Splits{"shop": {nodeA, nodeB}}})
	r := &control.Relay{Owner: app.Owner, Client: app.Addr, DockerNames: []string{"db"}, Links: []control.DockerLink{
		{Network: "default", DockerNetwork: "shared"}, {Network: "dev", DockerNetwork: "shop_dev"},
	}}
	// An empty address means that the query is left to Docker.
	for name, want := range map[string]string{"db.": "172.17.0.3", "db.shop_dev.": "172.17.0.3", "db.shared.": ""} {
		if a, ours := s.answerInDocker(dns.Question{Name: name, Qtype: dns.TypeA}, r); dnstest.Values(a.RRs) != want || ours != (want != "") {
			t.Errorf("%s: got %v (%t), want %q", name, a.RRs, ours, want)
		}
	}
}
