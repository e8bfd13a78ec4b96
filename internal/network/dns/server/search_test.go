package server

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
)

// TestSearchWhileNotCurrent checks the replies for unknown names while the zone may be out of date. A resolver stops
// searching at REFUSED, so the server must reply NXDOMAIN if a later entry of the search list would resolve the name.
func TestSearchWhileNotCurrent(t *testing.T) {
	b := startServer(t, "", "127.0.0.2")
	b.Apply(zone.Update{Networks: []zone.Network{
		{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/24"), Sees: []string{"prod"}},
		{Name: "prod", Prefix: netip.MustParsePrefix("127.0.1.0/24")},
	}})
	b.upstream("127.0.0.2", func(m *dns.Msg) *dns.Msg {
		switch m.Question[0].Name {
		case "nas.corp.example.", "nas.lab.corp.example.", "wiki.team.example.", "router.", "www.example.org.":
			return says("A 192.0.2.77")(m)
		case "app.": // a top-level domain
			return new(dns.Msg).SetReply(m)
		}
		return new(dns.Msg).SetRcode(m, dns.RcodeNameError)
	})
	for from, network := range map[string]string{"127.0.0.9": "default", "127.0.1.9": "prod"} {
		for _, domain := range zone.Search(network) {
			for short, want := range map[string]int{
				"nas": dns.RcodeNameError, "NAS": dns.RcodeNameError, "nas.lab": dns.RcodeNameError, "router": dns.RcodeNameError,
				"www.example.org": dns.RcodeNameError, // with a high ndots, search domains apply to this name too
				"db":              dns.RcodeRefused, "app": dns.RcodeRefused,
			} {
				m, _, err := b.ask(from, short+"."+domain+".", dns.TypeA, "udp")
				if err != nil {
					t.Fatal(err)
				}
				if m.Rcode != want {
					t.Errorf("%s.%s from %s: %s, want %s", short, domain, network, dns.RcodeToString[m.Rcode], dns.RcodeToString[want])
				}
			}
		}
	}
	// The first query runs before the container has the search domain team.example, and the second query afterwards.
	for _, want := range []int{dns.RcodeRefused, dns.RcodeNameError} {
		if m := b.must("wiki.default."+zone.Domain, dns.TypeA, "udp"); m.Rcode != want {
			t.Errorf("wiki: %s, want %s", dns.RcodeToString[m.Rcode], dns.RcodeToString[want])
		}
		b.Apply(zone.Update{Hosts: []zone.Host{{Addr: addr("127.0.0.9"), Network: "default", Name: "c", Search: []string{"team.example."}}}})
	}
	if m := b.must("nas.prod."+zone.Domain, dns.TypeA, "udp"); m.Rcode != dns.RcodeRefused {
		t.Errorf("a container of another network that may be new: %s", dns.RcodeToString[m.Rcode])
	}
}

// TestDottedNamesWithoutSearchList asks as musl does, which appends no search domain to a name with a dot.
func TestDottedNamesWithoutSearchList(t *testing.T) {
	const app, internalApp = "127.0.0.9", "127.0.1.9"
	b := startServer(t, "", "127.0.0.2")
	settings := *b.settings.Load()
	settings.Forwarded = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/24")}
	b.Apply(zone.Update{
		Settings: &settings, Current: new(true),
		Networks: []zone.Network{
			{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/24"), Sees: []string{"dev"}},
			{Name: "dev", Prefix: netip.MustParsePrefix("127.0.1.0/24")},
			{Name: "vault", Prefix: netip.MustParsePrefix("127.0.2.0/24")},
		},
		Hosts: []zone.Host{
			{Addr: addr("127.0.1.2"), Network: "dev", Name: "db"}, {Addr: addr("127.0.1.3"), Network: "dev", Name: "web"},
			{Addr: addr("127.0.2.2"), Network: "vault", Name: "db"}, {Addr: addr("127.0.0.4"), Network: "default", Name: "mail.example.test"},
		},
		Records: []zone.Record{{Name: "docs.dev." + zone.Domain, Target: "web.dev.example."}},
	})
	b.upstream("127.0.0.2", func(m *dns.Msg) *dns.Msg {
		switch q := m.Question[0]; {
		case !strings.HasPrefix(q.Name, "web.dev."):
			return new(dns.Msg).SetRcode(m, dns.RcodeNameError)
		case q.Qtype == dns.TypeA:
			return says("A 192.0.2.77")(m)
		}
		return new(dns.Msg).SetReply(m)
	})
	for _, tt := range []struct {
		from, name string
		kind       uint16
		want       string
	}{
		{app, "db.dev.", dns.TypeA, "NOERROR 127.0.1.2"},
		{app, "db.dev.", dns.TypeAAAA, "NOERROR "}, // musl fails if either query gets NXDOMAIN.
		{app, "nearest.db.dev.", dns.TypeA, "NOERROR 127.0.1.2"},
		{app, "_5432._tcp.db.dev.", dns.TypeSRV, "NOERROR db.dev." + zone.Domain + ":5432"},
		{app, "mail.example.test.", dns.TypeA, "NOERROR 127.0.0.4"},
		{app, "docs.dev.", dns.TypeA, "NOERROR 192.0.2.77 web.dev.example."},
		{app, "web.dev.", dns.TypeA, "NOERROR 192.0.2.77"}, // The public name wins.
		{app, "web.dev.", dns.TypeAAAA, "NOERROR "},
		{app, "db.vault.", dns.TypeA, "NXDOMAIN "},
		{app, "example.test.", dns.TypeA, "NXDOMAIN "},
		{app, "nobody.dev.", dns.TypeA, "NXDOMAIN "},
		{internalApp, "web.dev.", dns.TypeA, "NOERROR 127.0.1.3"},
		{internalApp, "docs.dev.", dns.TypeA, "NXDOMAIN web.dev.example."},
		{internalApp, "db.vault.", dns.TypeA, "NXDOMAIN "},
	} {
		m, _, err := b.ask(tt.from, tt.name, tt.kind, "udp")
		if err != nil {
			t.Fatal(err)
		}
		got := dns.RcodeToString[m.Rcode] + " " + dnstest.Values(m.Answer)
		isOwnerRight := len(m.Answer) == 0 || m.Answer[0].Header().Name == tt.name
		if got != tt.want || !isOwnerRight {
			t.Errorf("%s asks for %s %s: want %q, got %s", tt.from, dns.TypeToString[tt.kind], tt.name, tt.want, m)
		}
	}
}
