package dns

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/miekg/dns"
)

func TestFallbackKeepsItsNames(t *testing.T) {
	b := startServer(t, "", "127.0.0.2")
	b.upstream("127.0.0.2", says("A 192.0.2.77"))
	b.Apply(Update{
		Current:  new(true),
		Networks: []Network{{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/16")}},
		Hosts: []Host{
			{Addr: addr("127.0.0.9"), Network: "default", Name: "app", FallbackNames: []string{"app", "db"}},
			{Addr: addr("127.0.0.10"), Network: "default", Name: "db"},
			{Addr: addr("127.0.1.11"), Network: "default", Name: "cache"},
		},
	})
	for _, tt := range []struct {
		from, name string
		want       int
	}{
		{"127.0.0.9", "cache.", dns.RcodeSuccess},
		{"127.0.0.9", "DB.", dns.RcodeRefused},
		{"127.0.0.9", "db." + Domain, dns.RcodeRefused},
		{"127.0.0.9", "db.default." + Domain, dns.RcodeSuccess},
		{"127.0.0.9", "www.example.org.", dns.RcodeRefused},
		{"127.0.0.9", "nobody.default." + Domain, dns.RcodeNameError},
		{"127.0.1.11", "db.", dns.RcodeSuccess},
		{"127.0.1.11", "www.example.org.", dns.RcodeSuccess},
	} {
		m, _, err := b.ask(tt.from, tt.name, dns.TypeA, "udp")
		if err != nil {
			t.Fatal(err)
		}
		if m.Rcode != tt.want {
			t.Errorf("%s from %s: %s, want %s", tt.name, tt.from, dns.RcodeToString[m.Rcode], dns.RcodeToString[tt.want])
		}
	}
}

func TestFallbackBelongsToItsContainer(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	at := addr("172.16.0.2")
	expect := func(when string, want ...string) {
		t.Helper()
		b.sync()
		if got := b.server.zone.hosts.get(at).FallbackNames; !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	b.endpoints = []Endpoint{endpointAt("c", at.String())}
	b.announcer.SetFallback(at, "c", []string{"c", "db"})
	expect("after SetFallback", "c", "db")
	b.restart()
	expect("after the agent's restart", "c", "db")
	b.announcer.SetFallback(at, "c", []string{"c"})
	expect("after a change", "c")
	b.endpoints = []Endpoint{endpointAt("next", at.String())}
	expect("for the next container at the address")
}
