package zone

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// sitesZone is the zone at one node of this cluster: cloud is behind a 1:1 NAT, vpc is beside it
// without a public address, home and attic share a LAN behind a NAT, and six advertises IPv6.
func sitesZone(t *testing.T, node string) *Zone {
	t.Helper()
	machine := func(name, at, lan, link, overlay string, hidden bool) Machine {
		return Machine{ID: ipam.NodeID(name), Name: name, At: netip.AddrPortFrom(addr(at), 9640), LAN: lan, Link: addr(link), Overlay: addr(overlay), Hidden: hidden}
	}
	u := Update{
		Settings: &Settings{Listen: addr("172.16.0.1"), NamedGateway: addr("169.254.1.1"), Node: node, Laptops: []netip.Addr{addr(fromLaptop)}},
		Networks: []Network{
			{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12")},
			{Name: "staging", Prefix: netip.MustParsePrefix("172.20.0.0/16")},
		},
		Machines: []Machine{
			machine("cloud", "203.0.113.1", "", "10.0.0.1", "172.16.0.1", false),
			machine("vpc", "10.0.0.2", "vpc", "10.0.0.2", "172.16.4.1", false),
			machine("home", "192.168.1.2", "home", "192.168.1.2", "172.16.8.1", true),
			machine("attic", "192.168.1.3", "home", "192.168.1.3", "172.16.12.0", true),
			machine("six", "2001:db8::6", "six", "10.6.0.6", "172.16.16.1", false),
		},
		Hosts: []Host{
			{Addr: addr("172.20.0.2"), Network: "staging", Node: "cloud", Name: "db"},
		},
		Records: []Record{{Name: "up." + Domain, Target: OwnHostName}},
		Current: new(true),
	}
	saved, err := json.Marshal(u) // as it is sent and kept
	u = Update{}
	if err != nil || json.Unmarshal(saved, &u) != nil {
		t.Fatalf("encode the zone: %v", err)
	}
	z, whole := NewZone(), NewZone()
	whole.Apply(u)
	z.Replace(whole)
	return z
}

const (
	fromContainer = "172.16.0.5"
	fromStaging   = "172.20.0.2"
	fromLaptop    = "172.16.0.9"
	fromHost      = "172.16.0.1"
)

func askFrom(z *Zone, client, name string, kind uint16) Answer {
	return z.Resolve(dns.Question{Name: name, Qtype: kind, Qclass: dns.ClassINET}, addr(client))
}

func TestNodeAddressIsReachable(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ on, client, node, a, aaaa string }{
		{"cloud", fromContainer, "cloud", "10.0.0.1", ""},
		{"cloud", fromContainer, "vpc", "10.0.0.2", ""},
		{"cloud", fromContainer, "home", "172.16.8.1", ""},
		{"cloud", fromHost, "attic", "172.16.12.0", ""},
		{"cloud", fromContainer, "six", "172.16.16.1", "2001:db8::6"},
		{"home", fromContainer, "attic", "192.168.1.3", ""},
		{"home", fromContainer, "cloud", "203.0.113.1", ""},
		{"home", fromStaging, "cloud", "203.0.113.1", ""},
		{"home", fromContainer, "vpc", "172.16.4.1", ""},
		{"cloud", fromLaptop, "cloud", "172.16.0.1", ""},
		{"cloud", fromLaptop, "vpc", "172.16.4.1", ""},
		{"cloud", fromLaptop, "six", "172.16.16.1", ""},
	} {
		z := sitesZone(t, tt.on)
		for kind, want := range map[uint16]string{dns.TypeA: tt.a, dns.TypeAAAA: tt.aaaa} {
			if a := askFrom(z, tt.client, machineName(tt.node), kind); a.Code != dns.RcodeSuccess || dnstest.Values(a.RRs) != want {
				t.Errorf("%s of %s, from %s on %s: %s %q, want %q", dns.TypeToString[kind], tt.node, tt.client, tt.on, dns.RcodeToString[a.Code], dnstest.Values(a.RRs), want)
			}
		}
	}
	listed := sitesZone(t, "cloud").Entries()
	if !slices.ContainsFunc(listed, func(e Entry) bool { return e.Name == "home.node.stellar.internal" && e.Value == "172.16.8.1" }) {
		t.Errorf("the list differs from the answers: %v", listed)
	}
}

// TestSubnetAddressHasNodeName: a service that logs who calls sees the node, in every network.
func TestSubnetAddressHasNodeName(t *testing.T) {
	t.Parallel()
	z := sitesZone(t, "cloud")
	for _, client := range []string{fromContainer, fromStaging, fromLaptop} {
		for question, node := range map[string]string{"1.8.16.172": "home", "0.12.16.172": "attic"} {
			if a := askFrom(z, client, question+Reverse, dns.TypePTR); a.Code != dns.RcodeSuccess || dnstest.Values(a.RRs) != machineName(node) {
				t.Errorf("%s from %s: %s %q, want %s", question, client, dns.RcodeToString[a.Code], dnstest.Values(a.RRs), node)
			}
		}
	}
}

func TestOwnHostName(t *testing.T) {
	t.Parallel()
	z := sitesZone(t, "attic")
	want := func(client, name string, kind uint16, want string) {
		t.Helper()
		if a := askFrom(z, client, name, kind); !a.Ours || a.Code != dns.RcodeSuccess || dnstest.Values(a.RRs) != want {
			t.Errorf("%s from %s: %s %q, want %q", name, client, dns.RcodeToString[a.Code], dnstest.Values(a.RRs), want)
		}
	}
	want(fromContainer, "Host.Stellar.Internal.", dns.TypeA, "172.16.0.1")
	want(fromContainer, OwnHostName, dns.TypeAAAA, "")
	want(fromHost, OwnHostName, dns.TypeA, "172.16.0.1")
	want(fromStaging, OwnHostName, dns.TypeA, "169.254.1.1")
	want(fromLaptop, OwnHostName, dns.TypeA, "172.16.12.0")
	want(fromContainer, "up.", dns.TypeA, "172.16.0.1 "+OwnHostName)

	const besideDocker = "172.20.0.3"
	z.Apply(Update{Hosts: []Host{{Addr: addr(besideDocker), Network: "staging", Name: "guest", HostAddr: addr("172.30.0.1")}}})
	want(besideDocker, OwnHostName, dns.TypeA, "172.30.0.1")

	z.Apply(Update{Current: new(false)})
	want(fromContainer, OwnHostName, dns.TypeA, "172.16.0.1")
	z.Apply(Update{Records: []Record{{Name: OwnHostName, Addr: addr("192.0.2.7")}}})
	want(fromContainer, OwnHostName, dns.TypeA, "192.0.2.7")
}

func TestNearest(t *testing.T) {
	t.Parallel()
	z := sitesZone(t, "home")
	replica := func(a string, node ipam.NodeID, unready bool) Host {
		return Host{Addr: addr(a), Network: "default", Node: node, Name: "web-" + a[len(a)-1:], Services: []string{"web"}, Port: 80, Unready: unready}
	}
	want := func(name string, kind uint16, want string) Answer {
		t.Helper()
		a := askFrom(z, fromContainer, name, kind)
		if !a.Ours || a.Code != dns.RcodeSuccess || dnstest.Values(a.RRs) != want || len(a.RRs) > 0 && a.RRs[0].Header().Name != name {
			t.Errorf("%s: %s %v, want %q", name, dns.RcodeToString[a.Code], a.RRs, want)
		}
		return a
	}
	const full = "nearest.web.default." + Domain
	z.Apply(Update{
		Hosts: []Host{
			replica("172.16.8.2", "home", false), replica("172.16.8.3", "home", false), replica("172.16.12.4", "attic", false),
			replica("172.16.0.6", "cloud", false), replica("172.16.4.7", "vpc", false),
		},
		Records: []Record{{Name: "site." + Domain, Target: "nearest.web."}},
	})
	firsts := map[string]int{}
	for range 10 {
		rrs := want(full, dns.TypeA, "172.16.8.2 172.16.8.3").RRs
		firsts[dnstest.Values(rrs[:min(1, len(rrs))])]++
	}
	if firsts["172.16.8.2"] != 5 {
		t.Errorf("answers begin with %v", firsts)
	}
	want("Nearest.Web.", dns.TypeA, "172.16.8.2 172.16.8.3") // musl does not search a name with a dot
	want(full, dns.TypeAAAA, "")
	want("site.", dns.TypeA, "172.16.8.2 172.16.8.3 nearest.web.")

	z.Apply(Update{Hosts: []Host{replica("172.16.8.2", "home", true)}, Gone: []netip.Addr{addr("172.16.8.3")}})
	want(full, dns.TypeA, "172.16.12.4")
	if a := want("_http._tcp."+full, dns.TypeSRV, "web-4.default."+Domain+":80"); dnstest.Values(a.Extra) != "172.16.12.4" {
		t.Errorf("additional records: %v", a.Extra)
	}
	z.SetPeers(monitor.Snapshot{"attic": {State: monitor.Dead}})
	want(full, dns.TypeA, "172.16.0.6 172.16.4.7")
	z.Apply(Update{Gone: []netip.Addr{addr("172.16.0.6"), addr("172.16.4.7")}})
	want(full, dns.TypeA, "172.16.12.4") // the last replica that was ready

	for _, name := range []string{"nearest.", "nearest.default.", "nearest.node.", "nearest.nobody.default.", "nearest.db.staging.", "nearest.nearest.web.default."} {
		if a := askFrom(z, fromContainer, name+Domain, dns.TypeA); a.Code != dns.RcodeNameError {
			t.Errorf("%s: %s %v, want NXDOMAIN", name, dns.RcodeToString[a.Code], a.RRs)
		}
	}
	for _, name := range []string{"nearest.", "nearest.example.", "nearest.example.com."} {
		if a := askFrom(z, fromContainer, name, dns.TypeA); a.Ours {
			t.Errorf("%s does not go upstream", name)
		}
	}
	z.Apply(Update{Hosts: []Host{{Addr: addr("172.16.0.8"), Network: "default", Node: "cloud", Name: "nearest.web"}}})
	want(full, dns.TypeA, "172.16.0.8")
}

func TestNearestStaysInTheProject(t *testing.T) {
	t.Parallel()
	z := sitesZone(t, "home")
	z.Apply(Update{Splits: project.Splits{"shop": {"cloud", "home"}}, Hosts: []Host{
		{Addr: addr(fromContainer), Network: "default", Node: "home", Name: "shop-app", Project: "shop"},
		{Addr: addr("172.16.0.6"), Network: "default", Node: "cloud", Name: "shop-db", Services: []string{"db"}, Project: "shop"},
		{Addr: addr("172.16.8.2"), Network: "default", Node: "home", Name: "blog-db", Services: []string{"db"}, Project: "blog"},
	}})
	if got := dnstest.Values(askFrom(z, fromContainer, "nearest.db.", dns.TypeA).RRs); got != "172.16.0.6" {
		t.Errorf("nearest.db is %q", got)
	}
}

// TestNodeNameStaysInTunnel checks that neither family has an address of a node that would bypass the tunnel to it.
func TestNodeNameStaysInTunnel(t *testing.T) {
	t.Parallel()
	z := sitesZone(t, "home")
	machines := z.All().Machines
	for i := range machines {
		machines[i].NoPlainPath = true
	}
	z.Apply(Update{Machines: machines})
	for node, overlay := range map[string]string{"cloud": "172.16.0.1", "attic": "172.16.12.0", "six": "172.16.16.1"} {
		for kind, want := range map[uint16]string{dns.TypeA: overlay, dns.TypeAAAA: ""} {
			if got := dnstest.Values(askFrom(z, fromContainer, machineName(node), kind).RRs); got != want {
				t.Errorf("%s of %s is %q, want %q", dns.TypeToString[kind], node, got, want)
			}
		}
	}
}
