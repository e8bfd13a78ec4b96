package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

func TestFallbackKeepsItsNames(t *testing.T) {
	b := startServer(t, "", "127.0.0.2")
	b.upstream("127.0.0.2", says("A 192.0.2.77"))
	b.Apply(zone.Update{
		Current:  new(true),
		Networks: []zone.Network{{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/16")}},
		Hosts: []zone.Host{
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
		{"127.0.0.9", "db." + zone.Domain, dns.RcodeRefused},
		{"127.0.0.9", "db.default." + zone.Domain, dns.RcodeSuccess},
		{"127.0.0.9", "www.example.org.", dns.RcodeRefused},
		{"127.0.0.9", "nobody.default." + zone.Domain, dns.RcodeNameError},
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
