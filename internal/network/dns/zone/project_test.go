package zone

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// leaseHost returns the host of a lease on nodeA; addresses of 172.17.0.0/16 are in "dev".
func leaseHost(at, id string, svc ipam.Service, names ipam.LeaseNames) Host {
	l := ipam.Lease{Addr: addr(at), Node: nodeA, Owner: ipam.Owner{Namespace: "default", ID: id}, Subnet: ipam.SubnetKey{Network: "default"}}
	if strings.HasPrefix(at, "172.17.") {
		l.Subnet.Network = "dev"
	}
	h, _ := NewHost(l, svc, names)
	return h
}

func zoneOfHosts(hosts ...Host) *Zone {
	z := NewZone()
	z.Apply(Update{Hosts: hosts, Current: new(true), Networks: []Network{
		{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/16")}, {Name: "dev", Prefix: netip.MustParsePrefix("172.17.0.0/16")},
	}, Local: &Local{Node: nodeA}})
	return z
}

// wantAddrs compares the A records of a name; "forwarded" stands for a name outside the zone.
func wantAddrs(t *testing.T, z *Zone, client, name, want string) {
	t.Helper()
	a := z.ask(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, addr(client))
	got := dnstest.Values(a.RRs)
	if !a.Ours {
		got = "forwarded"
	}
	if got != want {
		t.Errorf("%s asks for %s: %q, want %q", client, name, got, want)
	}
}

func TestOwnProjectFirst(t *testing.T) {
	t.Parallel()
	member := func(at, composeProject, service string) Host {
		name := composeProject + "-" + service + "-1"
		return leaseHost(at, name, ipam.Service{Name: service, Ready: true}, ipam.LeaseNames{Secondary: service, Project: composeProject})
	}
	const shopApp, shopDB, blogApp, blogDB, proxy = "172.16.0.2", "172.16.0.3", "172.16.0.4", "172.16.0.5", "172.16.0.6"
	rest := []Host{member(shopApp, "shop", "app"), member(shopDB, "shop", "db"), member(blogApp, "blog", "app"), member(proxy, "edge", "proxy")}
	z := zoneOfHosts(append(rest, member(blogDB, "blog", "db"))...)
	for _, name := range []string{"db.", "db.default." + Domain, "db.stellar."} {
		wantAddrs(t, z, shopApp, name, shopDB)
		wantAddrs(t, z, blogApp, name, blogDB)
		wantAddrs(t, z, proxy, name, "")
	}
	wantAddrs(t, z, blogApp, "proxy.", proxy)
	wantAddrs(t, z, blogApp, "shop-db-1.", shopDB)

	z.Apply(Update{Gone: []netip.Addr{addr(blogDB)}})
	wantAddrs(t, z, blogApp, "db.", "")
	z.Apply(Update{Hosts: []Host{member(blogApp, "blog", "app")}})
	wantAddrs(t, z, blogApp, "db.", "")
	z.Replace(zoneOfHosts(rest...)) // the agent restarts
	wantAddrs(t, z, blogApp, "db.", "")
}

func TestAllNamesOfAHost(t *testing.T) {
	t.Parallel()
	const db, peer, plain = "172.16.0.2", "172.16.0.3", "172.16.0.4"
	id := strings.Repeat("0123456789abcdef", 4)
	names := ipam.LeaseNames{Primary: "Main", Secondary: "box,box.example.com", Aliases: "sql,box", CNINetwork: "stellar"}
	z := zoneOfHosts(
		leaseHost(db, id, ipam.Service{}, names),
		leaseHost(peer, "peer", ipam.Service{}, ipam.LeaseNames{CNINetwork: "stellar"}),
		leaseHost(plain, "plain", ipam.Service{}, ipam.LeaseNames{}),
		leaseHost("172.17.0.2", "go", ipam.Service{}, ipam.LeaseNames{}),
		leaseHost("172.17.0.3", "cni", ipam.Service{}, ipam.LeaseNames{CNINetwork: "dev"}),
	)
	for _, name := range []string{"main.", "box.", "sql.", "0123456789ab.", "main.stellar.", "box.example.com.default." + Domain} {
		wantAddrs(t, z, plain, name, db)
	}
	wantAddrs(t, z, peer, "box.example.com.", db)
	wantAddrs(t, z, plain, "box.example.com.", "forwarded")
	wantAddrs(t, z, "172.17.0.2", "main.stellar.", "forwarded")
	wantAddrs(t, z, "172.17.0.2", "go.dev.", "forwarded")
	wantAddrs(t, z, "172.17.0.2", "cni.dev.", "172.17.0.3")
	wantAddrs(t, z, "172.17.0.3", "go.dev.", "172.17.0.2")
	for _, e := range z.Entries() {
		if strings.HasPrefix(e.Name, id[:shortID]) {
			t.Errorf("the list has the generated id: %+v", e)
		}
	}

	z.Apply(Update{Hosts: []Host{leaseHost(db, id, ipam.Service{Name: "web", Port: 80}, names)}})
	wantAddrs(t, z, plain, "sql.", "")
	wantAddrs(t, z, plain, "box.", db)
	z.Apply(Update{Hosts: []Host{leaseHost(db, id, ipam.Service{Name: "Main", Port: 80}, names)}})
	wantAddrs(t, z, plain, "box.", "")

	z.Apply(Update{Gone: []netip.Addr{addr(db)}})
	for _, name := range []string{"main.", "box.", "sql.", "0123456789ab."} {
		wantAddrs(t, z, plain, name, "forwarded")
	}
}

// TestRemoteService: a service that is recorded for another machine hides its namesakes, even if this
// server has never seen it run. Its removal from the record frees the name.
func TestRemoteService(t *testing.T) {
	t.Parallel()
	var none ipam.LeaseNames
	for networks, app := range map[string]string{"edge": "172.20.0.2", "edge,back": "172.20.0.2", "back,edge": "172.20.2.2"} {
		z := zoneOfNetworks(memberHosts(2, "shop", "app", networks, none), memberHosts(3, "blog", "db", "edge,data", none))
		z.Apply(Update{Splits: project.Splits{"shop": {nodeA, nodeB}}})
		const foreign = "172.20.0.3"
		z.Apply(Update{Placed: PlacedServices{"shop": {"db": true}}})
		if got := resolveAs(z, app, "db", dns.TypeA); strings.Contains(got, foreign) {
			t.Errorf("%s: db is %s", networks, got)
		}
		wantAddrs(t, z, app, "db.", "")
		if networks != "edge" { // back has a grant to data
			wantAddrs(t, z, app, "db.data."+Domain, "172.20.3.3")
		}
		own := memberHosts(4, "shop", "db", "edge", none)
		own[0].Node = nodeB
		z.Apply(Update{Hosts: own})
		wantAddrs(t, z, app, "db.", "172.20.0.4")
		z.Apply(Update{Gone: []netip.Addr{own[0].Addr}, Placed: PlacedServices{}})
		wantAddrs(t, z, app, "db.", foreign)

		// The placement may also end before the last report about the container arrives.
		z.Apply(Update{Placed: PlacedServices{"shop": {"db": true}}})
		z.Apply(Update{Hosts: own})
		z.Apply(Update{Placed: PlacedServices{}})
		own[0].Port++
		z.Apply(Update{Hosts: own})
		wantAddrs(t, z, app, "db.", "172.20.0.4")
		z.Apply(Update{Gone: []netip.Addr{own[0].Addr}})
		wantAddrs(t, z, app, "db.", foreign)
	}
}
