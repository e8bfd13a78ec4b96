package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
)

// TestHostQueries: the node's programs get the names of all networks, and nothing that they ask
// goes back to the host's resolver but the target of an alias.
func TestHostQueries(t *testing.T) {
	t.Parallel()
	b := startServer(t, "", "127.0.3.31")
	upstream := b.upstream("127.0.3.31", says("A 192.0.2.80"))
	b.Apply(zone.Update{
		Networks: []zone.Network{
			{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/16")},
			{Name: "vault", Prefix: netip.MustParsePrefix("127.0.2.0/24")},
		},
		Hosts: []zone.Host{
			{Addr: addr("127.0.1.2"), Network: "default", Node: nodeA, Name: "web"},
			{Addr: addr("127.0.2.2"), Network: "vault", Node: nodeA, Name: "db"},
		},
		Records: []zone.Record{{Name: "away." + zone.Domain, Target: "www.example.com."}, {Name: "site." + zone.Domain, Target: "web."}},
	})
	want := func(name string, kind uint16, code int, want string) {
		t.Helper()
		for _, network := range []string{"udp", "tcp"} {
			m, _, err := b.ask(b.settings.Load().Listen.String(), name, kind, network)
			if err != nil || m.Rcode != code || dnstest.Values(m.Answer) != want {
				t.Errorf("%s by %s: %v %v, want %s %q", name, network, m, err, dns.RcodeToString[code], want)
			}
		}
	}
	want("web.default."+zone.Domain, dns.TypeA, dns.RcodeSuccess, "127.0.1.2")
	want("db.vault."+zone.Domain, dns.TypeA, dns.RcodeSuccess, "127.0.2.2")
	want("site."+zone.Domain, dns.TypeA, dns.RcodeSuccess, "127.0.1.2 web.")
	want("2.2.0.127.in-addr.arpa.", dns.TypePTR, dns.RcodeSuccess, "db.vault."+zone.Domain)
	want("nobody.default."+zone.Domain, dns.TypeA, dns.RcodeRefused, "") // no agent feeds the zone
	want("www.example.com.", dns.TypeA, dns.RcodeRefused, "")
	want("web.", dns.TypeA, dns.RcodeRefused, "") // it may be forwarded for a container of another network
	if n := upstream.Load(); n != 0 {
		t.Errorf("%d queries went back to the host's resolver", n)
	}
	want("away."+zone.Domain, dns.TypeA, dns.RcodeSuccess, "192.0.2.80 www.example.com.")
}
