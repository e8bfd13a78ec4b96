package dns

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

var prefix6 = netip.MustParsePrefix("fd12::/96")

// dualStackZone is someZone, in which all replicas of web and the container db-3 ask for AAAA.
func dualStackZone(on bool) *Zone {
	z := someZone(true)
	u := Update{IPv6: &IPv6{Prefix: prefix6, On: on}, Settings: &Settings{Node: "alpha", Laptops: []netip.Addr{addr("172.16.0.200")}}}
	for _, a := range []string{"172.16.0.3", "172.16.4.3", "172.16.4.4", "172.16.0.8"} {
		h := z.hosts.get(addr(a))
		h.AAAA = true
		u.Hosts = append(u.Hosts, h)
	}
	u.Networks = append(slices.Clone(z.networks), Network{Name: "closed", Prefix: netip.MustParsePrefix("172.20.0.0/16")})
	u.Hosts = append(u.Hosts, Host{Addr: addr("172.20.0.2"), Network: "closed", Node: nodeA, Name: "secret", AAAA: true})
	u.Records = []Record{{Name: "pinned." + Domain, Addr: addr("172.16.0.3")}, {Name: "main.default." + Domain, Target: "web-1.default." + Domain}}
	z.Apply(u)
	return z
}

func reverseName(t *testing.T, a string) string {
	t.Helper()
	name, err := dns.ReverseAddr(a)
	if err != nil {
		t.Fatal(err)
	}
	return name
}

func TestAnswersIPv6(t *testing.T) {
	t.Parallel()
	const client, laptop, isolated = "172.16.0.9", "172.16.0.200", "172.20.0.2"
	on, off, db := dualStackZone(true), dualStackZone(false), reverseName(t, "fd12::ac10:2")
	for _, tt := range []struct {
		z                  *Zone
		client, name, kind string
		code               int
		want               string
	}{
		{on, client, "web-1.", "AAAA", 0, "fd12::ac10:3"},
		{on, client, "web.default." + Domain, "AAAA", 0, "fd12::ac10:3 fd12::ac10:403"}, // without the unready one
		{on, client, "nearest.web.default." + Domain, "AAAA", 0, "fd12::ac10:3"},
		{on, client, "172-16-0-3.default." + Domain, "AAAA", 0, "fd12::ac10:3"},
		{on, client, "main.default." + Domain, "AAAA", 0, "fd12::ac10:3 web-1.default." + Domain},
		{on, client, "db.", "AAAA", 0, ""},
		{on, client, "pinned." + Domain, "AAAA", 0, ""}, // a record has only the addresses that were set
		{on, client, "secret.closed." + Domain, "AAAA", dns.RcodeNameError, ""},
		{on, laptop, "web-1.", "AAAA", 0, ""},
		{off, client, "web-1.", "AAAA", 0, ""},

		{on, client, db, "PTR", 0, "db.default." + Domain},
		{on, isolated, db, "PTR", dns.RcodeNameError, ""},
		{on, isolated, reverseName(t, "fd12::ac14:2"), "PTR", 0, "secret.closed." + Domain},
		{on, client, reverseName(t, "fd12::ac10:99"), "PTR", dns.RcodeNameError, ""},
		{on, client, reverseName(t, "fd12::808:808"), "PTR", dns.RcodeNameError, ""}, // in no network
		{on, client, db[4:], "PTR", 0, ""},
		{on, client, db[16:], "SOA", 0, ""},
		{on, client, "1." + db, "PTR", dns.RcodeNameError, ""},
		{on, client, "x" + db[1:], "PTR", dns.RcodeNameError, ""},
		{on, client, "1" + db, "PTR", dns.RcodeNameError, ""},
		{off, client, db, "PTR", dns.RcodeNameError, ""},
	} {
		a := tt.z.ask(dns.Question{Name: tt.name, Qtype: dns.StringToType[tt.kind]}, addr(tt.client))
		if a.needsUpstream() || a.code != tt.code || values(a.rrs) != tt.want {
			t.Errorf("%s asks %s %s: %+v; want %s, %q", tt.client, tt.name, tt.kind, a, dns.RcodeToString[tt.code], tt.want)
		}
	}
	for _, other := range []string{"fd12::1:0:2", "2001:db8::ac10:2"} {
		if a := on.ask(dns.Question{Name: reverseName(t, other), Qtype: dns.TypePTR}, addr(client)); a.ours {
			t.Errorf("PTR of %s is not forwarded: %+v", other, a)
		}
	}
	for name, want := range map[string]string{"web": "172.16.0.3 172.16.4.3 fd12::ac10:3 fd12::ac10:403", "nearest.web": "172.16.0.3 fd12::ac10:3", "db": "172.16.0.2"} {
		if a := on.ask(dns.Question{Name: "_80._tcp." + hostName(name, "default"), Qtype: dns.TypeSRV}, addr(client)); values(a.extra) != want {
			t.Errorf("additional records for %s: %q, want %q", name, values(a.extra), want)
		}
	}
	listed := func(z *Zone) bool {
		return slices.ContainsFunc(z.Entries(), func(e Entry) bool { return e.Type == "AAAA" && e.Value == "fd12::ac10:3" })
	}
	if !listed(on) || listed(off) {
		t.Errorf("the AAAA record is listed: %t while on, %t while off", listed(on), listed(off))
	}
}

// TestBothTypesRotate: a client that asks for A and AAAA each time still meets both replicas first.
func TestBothTypesRotate(t *testing.T) {
	t.Parallel()
	z, firsts := dualStackZone(true), map[string]bool{}
	for range 2 {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			firsts[values(z.ask(dns.Question{Name: "web.", Qtype: kind}, addr("172.16.0.9")).rrs[:1])] = true
		}
	}
	if len(firsts) != 4 {
		t.Errorf("the answers began with %v", firsts)
	}
}

// TestAAAAIsKept follows a container's AAAA record through the state, a peer's report, the saved zone
// and the switch.
func TestAAAAIsKept(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	want := func(when string, z *Zone, name, address string) {
		t.Helper()
		if a := z.ask(dns.Question{Name: hostName(name, ipam.DefaultNetwork), Qtype: dns.TypeAAAA}, subnetA.Prefix.Addr()); values(a.rrs) != address {
			t.Errorf("%s: AAAA of %s is %q, want %q", when, name, values(a.rrs), address)
		}
	}
	own := endpointAt("own", "172.16.0.2")
	own.Names.AAAA = true
	b.endpoints = []Endpoint{own}
	b.mark("own", "172.16.0.2", ipam.Attached)
	b.mark("db", "172.16.4.2", ipam.Attached)
	b.apply(ipam.SetIPv6{On: new(true), Prefix: prefix6},
		ipam.SetLeaseNames{Fence: fenceAt("172.16.4.2"), Addr: addr("172.16.4.2"), Owner: ownerOf("db"), Names: ipam.LeaseNames{AAAA: true}})
	b.sync()
	want("with a leader", b.server.zone, "db", "fd12::ac10:402")
	b.View(func(s *ipam.State) {
		if l, _ := s.Lease(own.Addr); !s.LeaseNames(l).AAAA {
			t.Error("the other nodes do not learn of this node's label")
		}
	})

	data, err := json.Marshal(b.server.zone.all())
	var saved Update
	if err != nil || json.Unmarshal(data, &saved) != nil {
		t.Fatalf("the zone cannot be saved: %v", err)
	}
	restarted := NewZone()
	restarted.Apply(saved)
	want("without an agent", restarted, "db", "fd12::ac10:402")

	newest := b.state
	b.state, b.led, b.caughtUp = ipam.New(), false, false
	b.endpoints[0].Known, b.endpoints[0].Names = false, ipam.LeaseNames{}
	b.restart()
	b.sync()
	want("with an empty state", b.server.zone, "db", "fd12::ac10:402")
	want("before the labels are read", b.server.zone, "own", "fd12::ac10:2")

	b.peer = new(reportOf("db=172.16.4.2", "new=172.16.4.3"))
	h := b.peer.Hosts[addr("172.16.4.3")]
	h.AAAA = true
	b.peer.Hosts[h.Addr] = h
	b.poll()
	b.poll()
	want("without a leader", b.server.zone, "new", "fd12::ac10:403")
	want("after the label has gone", b.server.zone, "db", "")

	b.state, b.led, b.caughtUp = newest, true, true
	b.sync()
	b.apply(ipam.SetIPv6{On: new(false)})
	b.feeder.Applied([]ipam.Delta{ipam.ClusterPut{}})
	b.sync()
	want("switched off", b.server.zone, "own", "")
}
