package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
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
