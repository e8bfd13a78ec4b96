package server

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// TestOverrideSparesOtherNetworks asks from a container that does not reach the targets, and then lets it reach them.
func TestOverrideSparesOtherNetworks(t *testing.T) {
	b := startServer(t, "", "127.0.3.42")
	b.upstream("127.0.3.42", says("A "+publicAddr))
	u := overrideZone(t, defaultSubnet, vaultSubnet)
	u.Records = append(u.Records, overrides(t, map[string]string{
		"address.example.com": "127.0.0.3", "twice.example.com": "a.home.example.com", "plain.example.com": "site",
		"near.example.com": "nearest.traefik.default", "global.example.com": "site.vault",
	})...)
	b.Apply(u)
	private := map[string]string{"stopped.example.com.": ""}
	for _, label := range []string{"a.home", "address", "twice", "plain", "near", "global"} {
		private[label+".example.com."] = "127.0.0.3"
	}
	for name := range private {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS} {
			b.expect(inVault, name, kind, dns.RcodeSuccess, publicAddr)
		}
	}
	b.expect(inVault, "short.example.com.", dns.TypeA, dns.RcodeSuccess, publicAddr)
	b.expect(inVault, "chain.example.com.", dns.TypeA, dns.RcodeSuccess, "192.168.1.77")
	b.expect(inDefault, "secret.example.com.", dns.TypeA, dns.RcodeSuccess, publicAddr)

	granted := vaultZone().Networks
	granted[1].Sees = []string{"default"}
	inBoth := zone.Host{Addr: addr(inVault), Network: "vault", Name: "app", Networks: []string{"vault", "default"}}
	for _, change := range []zone.Update{{Networks: granted}, {Networks: vaultZone().Networks, Hosts: []zone.Host{inBoth}}} {
		b.Apply(change)
		for name, want := range private {
			b.expect(inVault, name, dns.TypeA, dns.RcodeSuccess, want)
		}
	}
}

func saysNoSuchName(m *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetRcode(m, dns.RcodeNameError)
	reply.RecursionAvailable = true
	return reply
}

func TestOverriddenNameExists(t *testing.T) {
	b := startServer(t, "", "127.0.3.43")
	b.upstream("127.0.3.43", saysNoSuchName)
	b.Apply(overrideZone(t, defaultSubnet, vaultSubnet))
	for _, kind := range []uint16{dns.TypeMX, dns.TypeTXT, dns.TypeSOA, dns.TypeCNAME} {
		for _, name := range []string{"Album.example.com.", "a.home.example.com.", "stopped.example.com."} {
			b.expect(inDefault, name, kind, dns.RcodeSuccess, "")
		}
		for _, name := range []string{"other.example.com.", "www.home.example.com.", "secret.example.com."} {
			b.expect(inDefault, name, kind, dns.RcodeNameError, "")
		}
	}
	b.expect(inDefault, "site.", dns.TypeMX, dns.RcodeSuccess, "a.home.example.com.")

	// This container would take a refused query to Docker's resolver, and get NXDOMAIN there.
	b.Apply(zone.Update{Hosts: []zone.Host{{Addr: addr(inDefault), Network: "default", Name: "app", FallbackNames: []string{"app"}}}})
	b.expect(inDefault, "album.example.com.", dns.TypeMX, dns.RcodeSuccess, "")
	b.expect(inDefault, "other.example.com.", dns.TypeMX, dns.RcodeRefused, "")
}

// TestOverriddenNameIsNoAlias has a public CNAME record for each name, which a cache would apply to addresses too.
func TestOverriddenNameIsNoAlias(t *testing.T) {
	b := startServer(t, "", "127.0.3.44")
	atTarget := map[uint16]string{dns.TypeMX: "MX 10 mail.example.com.", dns.TypeSOA: "SOA ns. admin. 1 1 1 1 1"}
	b.upstream("127.0.3.44", func(m *dns.Msg) *dns.Msg {
		reply, kind := says("CNAME example.com.")(m), m.Question[0].Qtype
		if value := atTarget[kind]; value != "" {
			reply.Answer = append(reply.Answer, says(value)(new(dns.Msg).SetQuestion("example.com.", kind)).Answer...)
		}
		return reply
	})
	u := overrideZone(t, defaultSubnet)
	u.Settings.Laptops = []netip.Addr{addr(inDefault)}
	b.Apply(u)
	for _, kind := range []uint16{dns.TypeTXT, dns.TypeCNAME, dns.TypeSOA} {
		b.expect(inDefault, "a.home.example.com.", kind, dns.RcodeSuccess, "")
	}
	for _, name := range []string{"_acme-challenge.home.example.com.", "key._domainkey.home.example.com.", "other.example.com."} {
		b.expect(inDefault, name, dns.TypeTXT, dns.RcodeSuccess, "example.com.")
	}
	const want = "a.home.example.com. 60 IN MX 10 mail.example.com."
	got := b.must("a.home.example.com.", dns.TypeMX, "udp").Answer
	if len(got) != 1 || strings.Join(strings.Fields(got[0].String()), " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
