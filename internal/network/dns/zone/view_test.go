package zone

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// The networks of these tests are 172.20.N.0/24, by their index here.
var testNetworks = []string{"edge", "front", "back", "data", "other"}

// memberHosts returns the hosts of a compose container; n is the last byte of its addresses.
func memberHosts(n byte, project, service, networks string, names ipam.LeaseNames) (hosts []Host) {
	all := strings.Split(networks, ",")
	names.Project = project
	for _, network := range all {
		l := ipam.Lease{
			Addr: netip.AddrFrom4([4]byte{172, 20, byte(slices.Index(testNetworks, network)), n}), Node: nodeA,
			Owner: ipam.Owner{Namespace: "default", ID: fmt.Sprintf("%s-%s-%d", project, strings.ReplaceAll(service, ".", "-"), n)}, Subnet: ipam.SubnetKey{Network: network},
		}
		h, _ := NewHost(l, ipam.Service{Name: service, Port: 80, Ready: true}, names)
		if len(all) > 1 {
			h.Networks = all
		}
		hosts = append(hosts, h)
	}
	return hosts
}

func zoneOfNetworks(hosts ...[]Host) *Zone {
	u := Update{
		Hosts: slices.Concat(hosts...), Current: new(true), Settings: &Settings{Node: "alpha", Listen: addr("172.16.0.1"), NamedGateway: addr("169.254.1.1")},
		Machines: []Machine{{ID: nodeA, Name: "alpha", At: netip.MustParseAddrPort("192.0.2.1:9640")}},
		Networks: []Network{{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12")}},
		Records:  []Record{{Name: "printer." + Domain, Addr: addr("192.0.2.9")}, {Name: "main." + Domain, Target: "db."}},
	}
	for i, name := range testNetworks {
		n := Network{Name: name, Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 20, byte(i), 0}), 24)}
		if name == "back" {
			n.Sees = []string{"data"}
		}
		u.Networks = append(u.Networks, n)
	}
	z := NewZone()
	z.Apply(u)
	return z
}

// resolveAs looks a name up as musl does, which is stricter than glibc and Go: a name with a dot is
// not searched, and only NXDOMAIN leads to the next domain. With a last dot in name it is searched.
func resolveAs(z *Zone, client, name string, kind uint16) string {
	h := z.hosts.get(addr(client))
	tries := []string{name + "."}
	if strings.HasSuffix(name, ".") || !strings.Contains(name, ".") {
		search := Search(slices.Concat(h.Networks, []string{h.Network})[0])
		name = dns.Fqdn(name)
		tries = []string{name + search[0] + ".", name + search[1] + "."}
	}
	for _, full := range tries {
		switch a := z.Resolve(dns.Question{Name: full, Qtype: kind, Qclass: dns.ClassINET}, addr(client)); {
		case !a.Ours:
			return "forwarded"
		case a.Code == dns.RcodeSuccess:
			return dnstest.Values(a.RRs)
		case a.Code != dns.RcodeNameError:
			return dns.RcodeToString[a.Code]
		}
	}
	return "NXDOMAIN"
}

func wantResolved(t *testing.T, z *Zone, client string, kind uint16, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if got := resolveAs(z, client, name, kind); got != value {
			t.Errorf("%s asks for %s %s: %q, want %q", client, dns.TypeToString[kind], name, got, value)
		}
	}
}

func TestSeveralNetworks(t *testing.T) {
	t.Parallel()
	var none ipam.LeaseNames
	z := zoneOfNetworks(
		memberHosts(2, "shop", "proxy", "front,back", none), memberHosts(3, "shop", "web", "front", ipam.LeaseNames{Aliases: "x.cache"}),
		memberHosts(4, "shop", "db", "back", ipam.LeaseNames{Aliases: "My_DB,db.local"}), memberHosts(5, "shop", "app", "back,front", none),
		memberHosts(6, "shop", "cache", "back", ipam.LeaseNames{Aliases: "node,host,printer,other,front"}),
		memberHosts(7, "shop", "replica", "back", ipam.LeaseNames{Aliases: "cache"}),
		memberHosts(8, "lake", "store", "data", none), memberHosts(9, "lake", "secret", "other", none),
		memberHosts(10, "lake", "gate", "back,front", none),
	)
	const proxy, web, db, cache = "172.20.1.2", "172.20.1.3", "172.20.2.4", "172.20.2.6"
	known := map[string]string{
		"web": web, "db": db, "app": "172.20.1.5", "gate": "172.20.1.10", "proxy": proxy, "my_db": db, "MY_DB": db, "db.local": db, "db.local.": db,
		"cache": cache + " 172.20.2.7", "node": cache, "host": cache, "printer": cache, "other": cache, "front": cache,
		"app.back.": "172.20.2.5", "store.data.": "172.20.3.8", "nearest.db": db, "nearest.db.": db,
		"app.back.stellar.internal": "172.20.2.5", "db.stellar.internal": db, "172-20-2-4.back.stellar.internal": db,
		"main": db + " db.", "host.stellar.internal": "169.254.1.1", "printer.stellar.internal": "192.0.2.9", "alpha.node.": "192.0.2.1",
	}
	for _, source := range []string{proxy, "172.20.2.2"} {
		wantResolved(t, z, source, dns.TypeA, known)
		wantResolved(t, z, source, dns.TypeA, map[string]string{
			"store": "NXDOMAIN", "secret": "NXDOMAIN", "secret.other.": "NXDOMAIN", "nearest": "NXDOMAIN", "example.com": "forwarded",
			"db.front.stellar.internal": "NXDOMAIN", "web.back.stellar.internal": "NXDOMAIN",
		})
		target := "shop-db-4.back." + Domain + ":80"
		wantResolved(t, z, source, dns.TypeSRV, map[string]string{"_http._tcp.db.": target, "_http._tcp.nearest.db.": target})
		wantResolved(t, z, source, dns.TypePTR, map[string]string{
			"4.2.20.172.in-addr.arpa": "shop-db-4.back." + Domain, "8.3.20.172.in-addr.arpa": "lake-store-8.data." + Domain, "9.4.20.172.in-addr.arpa": "NXDOMAIN",
		})
		wantAddrs(t, z, source, "db.", db)
	}
	wantResolved(t, z, "172.20.1.5", dns.TypeA, map[string]string{"proxy": "172.20.2.2", "gate": "172.20.2.10", "web": web})
	wantResolved(t, z, db, dns.TypeA, map[string]string{"proxy": "172.20.2.2", "web": "NXDOMAIN"})
	wantResolved(t, z, web, dns.TypeA, map[string]string{
		"proxy": proxy, "db": "NXDOMAIN", "db.back.": "NXDOMAIN", "db.local": "forwarded", "store.data.": "NXDOMAIN", "printer": "192.0.2.9",
	})

	// Without an agent, REFUSED in the first search domain would end the search.
	z.Apply(Update{Current: new(false)})
	delete(known, "nearest.db.")
	wantResolved(t, z, proxy, dns.TypeA, known)
	wantResolved(t, z, proxy, dns.TypeA, map[string]string{"nobody": "REFUSED"})
}

// TestOwnProjectInLaterNetwork: another project's db in a shared network does not hide the own one.
func TestOwnProjectInLaterNetwork(t *testing.T) {
	t.Parallel()
	names := ipam.LeaseNames{Aliases: "db.local"}
	own := memberHosts(4, "shop", "db", "back", names)
	z := zoneOfNetworks(own, memberHosts(2, "shop", "app", "edge,back", ipam.LeaseNames{}), memberHosts(3, "blog", "db", "edge", names),
		memberHosts(5, "gate", "proxy", "edge", ipam.LeaseNames{Aliases: "login.example.com"}))
	const app = "172.20.0.2"
	wantResolved(t, z, app, dns.TypeA, map[string]string{"db": "172.20.2.4", "db.local": "172.20.2.4", "blog-db-3": "172.20.0.3", "login.example.com": "172.20.0.5"})
	wantResolved(t, z, "172.20.0.5", dns.TypeA, map[string]string{"db": "172.20.0.3"})
	z.Apply(Update{Gone: []netip.Addr{own[0].Addr}, Unattached: own})
	wantResolved(t, z, app, dns.TypeA, map[string]string{"db": "NXDOMAIN", "db.local": "NXDOMAIN"})

	elsewhere := memberHosts(5, "gate", "proxy", "edge", ipam.LeaseNames{Aliases: "login.example.com"})
	elsewhere[0].Node = nodeB
	z.Apply(Update{Hosts: elsewhere})
	wantResolved(t, z, app, dns.TypeA, map[string]string{"login.example.com": "forwarded"})
}

func TestLinks(t *testing.T) {
	t.Parallel()
	var none ipam.LeaseNames
	app := memberHosts(2, "shop", "app", "front,back", none)
	for i := range app {
		app[i].Links = map[string]string{
			"database": "db", "web": "db", "db": "web", "sql.example.com": "db", "cache": "gone", "lake": "store.data", "paper": "printer", "host": "db",
		}
	}
	z := zoneOfNetworks(app, memberHosts(3, "shop", "web", "front", none), memberHosts(4, "shop", "db", "back", none),
		memberHosts(5, "shop", "cache", "front", none), memberHosts(8, "lake", "store", "data", none))
	const web, db = "172.20.1.3", "172.20.2.4"
	wantResolved(t, z, "172.20.1.2", dns.TypeA, map[string]string{
		"database": db, "web": db, "db": web, "sql.example.com": db, "cache": "NXDOMAIN", "lake": "172.20.3.8", "paper": "192.0.2.9", "host": db,
		"database.stellar.internal": db, "host.stellar.internal": "169.254.1.1",
	})
	wantResolved(t, z, "172.20.1.2", dns.TypeSRV, map[string]string{"_5432._tcp.database.": "shop-db-4.back." + Domain + ":5432"})
	wantAddrs(t, z, "172.20.2.2", "database.", db)
	wantResolved(t, z, web, dns.TypeA, map[string]string{"database": "NXDOMAIN", "web": web, "sql.example.com": "forwarded"})
}

// TestNamesOfOtherNetworks: for a container they do not exist, in any form, unless a grant leads
// there; the host sees all.
func TestNamesOfOtherNetworks(t *testing.T) {
	t.Parallel()
	z := NewZone()
	at := netip.MustParseAddr
	z.Apply(Update{
		Networks: []Network{
			{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12")},
			{Name: "prod", Prefix: netip.MustParsePrefix("172.31.0.0/20")},
			{Name: "staging", Prefix: netip.MustParsePrefix("172.30.0.0/20"), Sees: []string{"prod"}},
		},
		Hosts:   []Host{{Addr: at("172.31.0.2"), Network: "prod", Node: nodeA, Name: "db"}},
		Records: []Record{{Name: "alias." + Domain, Target: "db.prod." + Domain}},
		Current: new(true),
	})
	for client, sees := range map[string]bool{"172.16.0.2": false, "172.31.0.3": true, "172.30.0.2": true, "192.0.2.1": true} {
		for _, q := range []dns.Question{
			{Name: "db.prod." + Domain, Qtype: dns.TypeA}, {Name: "DB.Prod." + Domain, Qtype: dns.TypeA}, {Name: "prod." + Domain, Qtype: dns.TypeSOA},
			{Name: "172-31-0-2.prod." + Domain, Qtype: dns.TypeA}, {Name: "_5432._tcp.db.prod." + Domain, Qtype: dns.TypeSRV},
			{Name: "2.0.31.172.in-addr.arpa.", Qtype: dns.TypePTR}, {Name: "alias." + Domain, Qtype: dns.TypeA},
		} {
			a := z.ask(q, at(client))
			if got := a.Ours && a.Code == dns.RcodeSuccess; got != sees {
				t.Errorf("%s asked for %s: %+v", client, q.Name, a)
			}
			for _, rr := range a.RRs {
				if _, leaks := rr.(*dns.A); leaks && !sees {
					t.Errorf("%s was told %s", client, rr)
				}
			}
		}
	}
}

// TestSearchAcrossNetworks: db.prod and alpha.node are found in the second search domain, so the
// first denies them, also to an internal network.
func TestSearchAcrossNetworks(t *testing.T) {
	t.Parallel()
	z := NewZone()
	z.Apply(Update{
		Networks: []Network{
			{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12"), Sees: []string{"prod"}},
			{Name: "prod", Prefix: netip.MustParsePrefix("172.31.0.0/20")},
		},
		Machines: []Machine{{ID: nodeA, Name: "alpha", At: netip.MustParseAddrPort("192.0.2.1:9640")}},
		Hosts:    []Host{{Addr: addr("172.31.0.2"), Network: "prod", Node: nodeA, Name: "db"}},
	})
	for short, want := range map[string]int{
		"db.prod": dns.RcodeNameError, "alpha.node": dns.RcodeNameError, "new.prod": dns.RcodeRefused, "prod": dns.RcodeRefused,
	} {
		if a := z.ask(dns.Question{Name: HostName(short, "default"), Qtype: dns.TypeA}, addr("172.16.0.2")); a.Code != want {
			t.Errorf("%s: %s, want %s", short, dns.RcodeToString[a.Code], dns.RcodeToString[want])
		}
	}
}
