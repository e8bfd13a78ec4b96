package zone

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

const (
	nodeA ipam.NodeID = "0000000000000000000000000000000a"
	nodeB ipam.NodeID = "0000000000000000000000000000000b"
	nodeC ipam.NodeID = "0000000000000000000000000000000c"
)

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

// someZone has what the tables below ask for.
func someZone(current bool) *Zone {
	z := NewZone()
	z.Apply(Update{
		Networks: []Network{{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12")}},
		Machines: []Machine{
			{ID: nodeA, Name: "alpha", At: netip.MustParseAddrPort("192.0.2.1:9640")}, {ID: nodeB, Name: "beta", At: netip.MustParseAddrPort("192.0.2.2:9640")},
			{ID: nodeC, Name: "drained", At: netip.MustParseAddrPort("192.0.2.3:9640"), Leaving: true},
		},
		Hosts: []Host{
			{Addr: addr("172.16.0.2"), Network: "default", Node: nodeA, Name: "db"},
			{Addr: addr("172.16.0.3"), Network: "default", Node: nodeA, Name: "web-1", Services: []string{"web"}, Port: 8080},
			{Addr: addr("172.16.4.3"), Network: "default", Node: nodeB, Name: "web-2", Services: []string{"web"}, Port: 8081},
			{Addr: addr("172.16.4.4"), Network: "default", Node: nodeB, Name: "web-3", Services: []string{"web"}, Unready: true},
			{Addr: addr("172.16.4.5"), Network: "default", Node: nodeB, Name: "twin"},
			{Addr: addr("172.16.0.5"), Network: "default", Node: nodeA, Name: "twin"},
			{Addr: addr("172.16.0.6"), Network: "default", Node: nodeA, Name: "a.b_c"},
			{Addr: addr("172.16.0.7"), Network: "default", Node: nodeA, Name: "alone", Services: []string{"alone"}, Port: 80, Unready: true},
			{Addr: addr("172.16.8.2"), Network: "default", Node: nodeC, Name: "db-2", Services: []string{"both", "old"}},
			{Addr: addr("172.16.0.8"), Network: "default", Node: nodeA, Name: "db-3", Services: []string{"both"}},
		},
		Records: []Record{
			{Name: "printer." + Domain, Addr: addr("192.0.2.99")}, {Name: "printer." + Domain, Addr: addr("2001:db8::99")},
			{Name: "main.default." + Domain, Target: "db.default." + Domain},
			{Name: "away.default." + Domain, Target: "www.example.com."},
			{Name: "loop.default." + Domain, Target: "loop.default." + Domain},
		},
		Current: &current,
	})
	return z
}

func TestAnswers(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	client := addr("172.16.0.9")
	for _, tt := range []struct {
		name, kind string
		code       int
		want       string // sorted values
	}{
		{"db.default.stellar.internal.", "A", 0, "172.16.0.2"},
		{"DB.Default.Stellar.Internal.", "A", 0, "172.16.0.2"},
		{"db.", "A", 0, "172.16.0.2"},
		{"db.default.stellar.internal.", "AAAA", 0, ""},
		{"db.default.stellar.internal.", "MX", 0, ""},
		{"db.", "AAAA", 0, ""},
		{"a.b_c.default.stellar.internal.", "A", 0, "172.16.0.6"},
		{"b_c.default.stellar.internal.", "A", 0, ""}, // something is below it
		{"twin.default.stellar.internal.", "A", 0, ""},
		{"web.default.stellar.internal.", "A", 0, "172.16.0.3 172.16.4.3"},
		{"web-3.default.stellar.internal.", "A", 0, "172.16.4.4"}, // by its own name also while unready
		{"_80._tcp.web.default.stellar.internal.", "SRV", 0, "web-1.default.stellar.internal.:80 web-2.default.stellar.internal.:80"},
		{"_http._tcp.web.default.stellar.internal.", "SRV", 0, "web-1.default.stellar.internal.:8080 web-2.default.stellar.internal.:8081"},
		{"_http._tcp.db.default.stellar.internal.", "SRV", 0, ""}, // it has named no port
		{"_tcp.web.default.stellar.internal.", "A", 0, ""},
		{"_http._tcp.web.default.stellar.internal.", "A", 0, ""},
		{"_http._tcp.nobody.default.stellar.internal.", "SRV", dns.RcodeNameError, ""},
		{"172-16-0-3.default.stellar.internal.", "A", 0, "172.16.0.3"},
		{"172-16-0-99.default.stellar.internal.", "A", dns.RcodeNameError, ""},
		{"alpha.node.stellar.internal.", "A", 0, "192.0.2.1"},
		{"alpha.node.stellar.internal.", "AAAA", 0, ""},
		{"alpha.default.stellar.internal.", "A", dns.RcodeNameError, ""},
		{"nobody.default.stellar.internal.", "A", dns.RcodeNameError, ""},
		{"default.stellar.internal.", "A", 0, ""},
		{"stellar.internal.", "A", 0, ""},
		{"stellar.internal.", "SOA", 0, "SOA"},
		{"printer.stellar.internal.", "A", 0, "192.0.2.99"},
		{"printer.default.stellar.internal.", "A", 0, "192.0.2.99"}, // set for all networks
		{"printer.", "A", 0, "192.0.2.99"},
		{"alone.default.stellar.internal.", "A", 0, ""}, // its name says when it is ready
		{"both.default.stellar.internal.", "A", 0, "172.16.0.8"},
		{"old.default.stellar.internal.", "A", 0, "172.16.8.2"}, // nobody else is left
		{"printer.stellar.internal.", "AAAA", 0, "2001:db8::99"},
		{"main.default.stellar.internal.", "A", 0, "172.16.0.2 db.default.stellar.internal."},
		{"main.default.stellar.internal.", "CNAME", 0, "db.default.stellar.internal."},
		{"2.0.16.172.in-addr.arpa.", "PTR", 0, "db.default.stellar.internal."},
		{"2.0.16.172.in-addr.arpa.", "A", 0, ""},
		{"99.0.16.172.in-addr.arpa.", "PTR", dns.RcodeNameError, ""},
	} {
		a := z.ask(dns.Question{Name: tt.name, Qtype: dns.StringToType[tt.kind], Qclass: dns.ClassINET}, client)
		if !a.Ours || a.Code != tt.code || dnstest.Values(a.RRs) != tt.want {
			t.Errorf("%s %s: ours %v, %s, %q; want %s, %q", tt.name, tt.kind, a.Ours, dns.RcodeToString[a.Code], dnstest.Values(a.RRs), dns.RcodeToString[tt.code], tt.want)
		}
	}
}

// TestOthersNames: what is not the zone's is for the host's resolver.
func TestOthersNames(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	for _, name := range []string{".", "com.", "nobody.", "example.com.", "db.example.com.", "xstellar.internal.", "1.2.0.192.in-addr.arpa.", "2.0.16.in-addr.arpa."} {
		if a := z.ask(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}, addr("172.16.0.9")); a.Ours {
			t.Errorf("%s is taken for ours", name)
		}
	}
	if a := z.ask(dns.Question{Name: "away.default." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9")); a.Follow != "www.example.com." {
		t.Errorf("an alias leads to %q", a.Follow)
	}
	z.ask(dns.Question{Name: "loop.default." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9")) // ends
}

// TestUnsure: while nobody tells what is new, what is not known is not denied.
func TestUnsure(t *testing.T) {
	t.Parallel()
	z := someZone(false)
	for name, want := range map[string]int{"nobody.default." + Domain: dns.RcodeRefused, "99.0.16.172.in-addr.arpa.": dns.RcodeRefused, "db.default." + Domain: 0} {
		if a := z.ask(dns.Question{Name: name, Qtype: dns.TypeA}, addr("172.16.0.9")); a.Code != want {
			t.Errorf("%s: %s", name, dns.RcodeToString[a.Code])
		}
	}
}

// TestSilentMachine: its containers give way to their replicas, and keep their own names.
func TestSilentMachine(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	ask := func(name string) string {
		a := z.ask(dns.Question{Name: name + "." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9"))
		if a.Code != 0 {
			t.Errorf("%s: %s", name, dns.RcodeToString[a.Code])
		}
		return dnstest.Values(a.RRs)
	}
	z.SetPeers(monitor.Snapshot{nodeB: {State: monitor.Dead}})
	got := []string{ask("web.default"), ask("twin.default"), ask("web-2.default"), ask("beta.node")}
	if diff := cmp.Diff([]string{"172.16.0.3", "172.16.0.5", "172.16.4.3", "192.0.2.2"}, got); diff != "" {
		t.Error(diff)
	}
	z.SetPeers(nil)
	if got := ask("web.default"); got != "172.16.0.3 172.16.4.3" {
		t.Errorf("back: %s", got)
	}
}

// TestRotated: each address is the first one as often as the others.
func TestRotated(t *testing.T) {
	t.Parallel()
	z := someZone(true)
	first := map[string]int{}
	for range 100 {
		a := z.ask(dns.Question{Name: "web.default." + Domain, Qtype: dns.TypeA}, addr("172.16.0.9"))
		first[dnstest.Values(a.RRs[:1])]++
	}
	if diff := cmp.Diff(map[string]int{"172.16.0.3": 50, "172.16.4.3": 50}, first); diff != "" {
		t.Error(diff)
	}
}

// TestChangesMakeTheSameZone: a zone that has seen thousands of changes is the one that
// follows from what is left.
func TestChangesMakeTheSameZone(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	z := NewZone()
	names := []string{"a", "b", "a.b", "c.a.b", "web", "x.web"}
	for range 5000 {
		var u Update
		a := netip.AddrFrom4([4]byte{172, 16, 0, byte(r.IntN(20))})
		switch r.IntN(6) {
		case 0:
			u.Gone = []netip.Addr{a}
		case 1:
			u.Records = []Record{{Name: names[r.IntN(len(names))] + ".default." + Domain, Addr: a}}
		case 2:
			u.Records = []Record{}
		case 3:
			u.Machines = []Machine{{ID: nodeA, Name: names[r.IntN(len(names))], At: netip.AddrPortFrom(a, 1)}}
		case 4:
			u.Networks = []Network{{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/16")}}[:r.IntN(2)]
		default:
			h := Host{Addr: a, Network: "default", Node: nodeA, Name: names[r.IntN(len(names))], Unready: r.IntN(2) == 0}
			for range r.IntN(3) {
				h.Services = append(h.Services, names[r.IntN(len(names))])
			}
			u.Hosts = []Host{h}
		}
		z.Apply(u)
	}
	fresh := NewZone()
	fresh.Apply(z.All())
	if diff := cmp.Diff(indexOf(fresh), indexOf(z)); diff != "" {
		t.Errorf("made anew, then changed:\n%s", diff)
	}
}

// indexOf returns the zone's name index with each entry formatted as text, for comparison.
func indexOf(z *Zone) map[string]string {
	index := map[string]string{}
	for _, full := range z.names.sorted() {
		index[full] = fmt.Sprint(z.names.get(full))
	}
	return index
}

// TestHashCollision: two names with one hash stay apart, on two hosts and on one.
func TestHashCollision(t *testing.T) {
	t.Parallel()
	z := NewZone()
	var a, b string
	for i, seen := 0, map[uint32]string{}; a == ""; i++ {
		b = fmt.Sprint("c", i)
		hash := z.names.hash(b + ".default")
		a, seen[hash] = seen[hash], b
	}
	one, two := addr("172.16.0.2"), addr("172.16.0.3")
	for _, step := range []struct {
		host Host
		a, b string
	}{
		{Host{Addr: one, Name: a}, "172.16.0.2", ""},
		{Host{Addr: two, Name: b}, "172.16.0.2", "172.16.0.3"},
		{Host{Addr: one}, "", "172.16.0.3"},
		{Host{Addr: one, Name: a, Secondary: []string{b}}, "172.16.0.2", ""},
		{Host{Addr: two}, "172.16.0.2", "172.16.0.2"},
		{Host{Addr: one}, "", ""},
	} {
		step.host.Network = "default"
		z.Apply(Update{Hosts: []Host{step.host}})
		if gotA, gotB := askDefault(z, a), askDefault(z, b); gotA != step.a || gotB != step.b {
			t.Errorf("after %+v: %s is %q, %s is %q", step.host, a, gotA, b, gotB)
		}
	}
	if left := z.names.sorted(); len(left) > 0 {
		t.Errorf("names left: %v", left)
	}
}

func TestNameOf(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("0123456789abcdef", 4)
	for _, tt := range []struct{ hostname, id, want string }{
		{"db", "x", "db"},
		{"DB", "x", "db"},
		{"my_app-1", "x", "my_app-1"},
		{"a.b", "x", "a.b"},
		{"", long, long[:12]},
		{"", "web", "web"},
		{"", "Web_1", "web_1"},
		{"a..b", long, long[:12]},
		{"_http", "web", "web"},
		{strings.Repeat("a", 64), "web", "web"},
		{strings.Repeat("a", 63), "web", strings.Repeat("a", 63)},
		{strings.Repeat("a.", 100) + "a", "web", "web"},
		{"", strings.Repeat("a", 64) + "x", ""},
	} {
		if got := NameOf(tt.hostname, tt.id); got != tt.want {
			t.Errorf("%q, %q: %q, want %q", tt.hostname, tt.id, got, tt.want)
		}
	}
}
