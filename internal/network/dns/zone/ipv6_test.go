package zone

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx/dnstest"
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
		if a.NeedsUpstream() || a.Code != tt.code || dnstest.Values(a.RRs) != tt.want {
			t.Errorf("%s asks %s %s: %+v; want %s, %q", tt.client, tt.name, tt.kind, a, dns.RcodeToString[tt.code], tt.want)
		}
	}
	for _, other := range []string{"fd12::1:0:2", "2001:db8::ac10:2"} {
		if a := on.ask(dns.Question{Name: reverseName(t, other), Qtype: dns.TypePTR}, addr(client)); a.Ours {
			t.Errorf("PTR of %s is not forwarded: %+v", other, a)
		}
	}
	for name, want := range map[string]string{"web": "172.16.0.3 172.16.4.3 fd12::ac10:3 fd12::ac10:403", "nearest.web": "172.16.0.3 fd12::ac10:3", "db": "172.16.0.2"} {
		if a := on.ask(dns.Question{Name: "_80._tcp." + HostName(name, "default"), Qtype: dns.TypeSRV}, addr(client)); dnstest.Values(a.Extra) != want {
			t.Errorf("additional records for %s: %q, want %q", name, dnstest.Values(a.Extra), want)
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
			firsts[dnstest.Values(z.ask(dns.Question{Name: "web.", Qtype: kind}, addr("172.16.0.9")).RRs[:1])] = true
		}
	}
	if len(firsts) != 4 {
		t.Errorf("the answers began with %v", firsts)
	}
}
