package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// TestSearchWhileNotCurrent: a resolver stops at REFUSED, so each of Stellar's search domains must
// deny a name that the resolver would find further down its list.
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
				"www.example.org": dns.RcodeNameError, // searched with a higher ndots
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
	for _, want := range []int{dns.RcodeRefused, dns.RcodeNameError} { // without and with the container's own domain
		if m := b.must("wiki.default."+zone.Domain, dns.TypeA, "udp"); m.Rcode != want {
			t.Errorf("wiki: %s, want %s", dns.RcodeToString[m.Rcode], dns.RcodeToString[want])
		}
		b.Apply(zone.Update{Hosts: []zone.Host{{Addr: addr("127.0.0.9"), Network: "default", Name: "c", Search: []string{"team.example."}}}})
	}
	if m := b.must("nas.prod."+zone.Domain, dns.TypeA, "udp"); m.Rcode != dns.RcodeRefused {
		t.Errorf("a container of another network that may be new: %s", dns.RcodeToString[m.Rcode])
	}
}
