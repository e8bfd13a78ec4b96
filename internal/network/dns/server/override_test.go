package server

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
)

// publicAddr is the upstream resolver's answer to every query.
const publicAddr = "192.0.2.7"

// overrides returns an override for each name and value.
func overrides(t *testing.T, values map[string]string) (all []zone.Record) {
	t.Helper()
	for name, value := range values {
		records, err := zone.ParseRecord(name, []string{value})
		if err != nil {
			t.Fatal(err)
		}
		records[0].Override = true
		all = append(all, records...)
	}
	return all
}

// overrideZone extends vaultZone with a proxy in the default network, and with records under example.com.
func overrideZone(t *testing.T, forwarded ...netip.Prefix) zone.Update {
	u := vaultZone(forwarded...)
	u.Hosts = append(u.Hosts, zone.Host{Addr: addr("127.0.0.3"), Network: "default", Name: "traefik"})
	u.Records = append(overrides(t, map[string]string{
		"album.example.com": "192.168.1.77", "six.example.com": "2001:db8::6",
		"*.home.example.com": "traefik.default.stellar.internal", "*.lab.home.example.com": "192.168.1.78", "nas.home.example.com": "192.168.1.50",
		"www.home.example.com": "www.home.example.com", "*.dyn.example.com": "me.dyn.example.com",
		"short.example.com": "traefik", "chain.example.com": "album.example.com", "secret.example.com": "db.vault",
		"stopped.example.com": "gone.default.stellar.internal", "unknown.example.com": "gone",
		"ping.example.com": "pong.example.com", "pong.example.com": "ping.example.com",
	}), zone.Record{Name: "released.example.com." + zone.Domain, Addr: addr("192.168.1.1")}, zone.Record{Name: "site." + zone.Domain, Target: "a.home.example.com."})
	return u
}

func TestOverrideAnswers(t *testing.T) {
	b := startServer(t, "", "127.0.3.40")
	b.upstream("127.0.3.40", says("A "+publicAddr))
	b.Apply(overrideZone(t, defaultSubnet, vaultSubnet))
	for name, want := range map[string]string{
		"album.example.com.":                  "192.168.1.77",
		"ALBUM.Example.COM.":                  "192.168.1.77",
		"album.example.com.stellar.internal.": "192.168.1.77",
		"a.home.example.com.":                 "127.0.0.3",
		"a.b.home.example.com.":               "127.0.0.3",
		"a.lab.home.example.com.":             "192.168.1.78",
		"nas.home.example.com.":               "192.168.1.50",
		"short.example.com.":                  "127.0.0.3",
		"chain.example.com.":                  "192.168.1.77",
		"site.":                               "127.0.0.3",
		"a.dyn.example.com.":                  publicAddr + " me.dyn.example.com.",
		"me.dyn.example.com.":                 publicAddr,
		"www.home.example.com.":               publicAddr,
		"home.example.com.":                   publicAddr,
		"example.com.":                        publicAddr,
		"a.album.example.com.":                publicAddr,
		"nearest.album.example.com.":          publicAddr,
		"released.example.com.":               publicAddr,
		"released.example.com." + zone.Domain: "192.168.1.1",
	} {
		b.expect(inDefault, name, dns.TypeA, dns.RcodeSuccess, want)
	}
	b.expect(inDefault, "six.example.com.", dns.TypeAAAA, dns.RcodeSuccess, "2001:db8::6")
	b.expect(inVault, "secret.example.com.", dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
	if m := b.must("A.home.example.com.", dns.TypeA, "udp"); m.Answer[0].Header().Name != "A.home.example.com." {
		t.Errorf("the answer does not repeat the queried name: %v", m.Answer)
	}
	for _, kind := range []uint16{dns.TypeTXT, dns.TypeSOA, dns.TypeNS, dns.TypeCAA, dns.TypeMX, dns.TypeCNAME} {
		for _, name := range []string{"album.example.com.", "a.home.example.com.", "_acme-challenge.home.example.com."} {
			b.expect(inDefault, name, kind, dns.RcodeSuccess, publicAddr)
		}
	}

	moved := zone.Host{Addr: addr("127.0.0.4"), Network: "default", Name: "traefik"}
	b.Apply(zone.Update{Gone: []netip.Addr{addr("127.0.0.3")}, Hosts: []zone.Host{moved}})
	b.expect(inDefault, "a.home.example.com.", dns.TypeA, dns.RcodeSuccess, "127.0.0.4")

	b.Apply(zone.Update{Networks: append(vaultZone().Networks, zone.Network{Name: "com", Prefix: netip.MustParsePrefix("127.9.0.0/16")})})
	b.expect(inDefault, "album.example.com.", dns.TypeA, dns.RcodeSuccess, publicAddr)
}

// TestOverrideNeverGoesUpstream checks that no query of a laptop reveals the public address, with and without an agent. An error
// code would do so too, because the client would ask its next name server.
func TestOverrideNeverGoesUpstream(t *testing.T) {
	b := startServer(t, "", "127.0.3.41")
	asked := b.upstream("127.0.3.41", says("A "+publicAddr))
	u := overrideZone(t, defaultSubnet)
	u.Settings.Laptops = []netip.Addr{addr(inDefault)}
	b.Apply(u)
	for _, current := range []bool{true, false} {
		b.Apply(zone.Update{Current: &current})
		for _, kind := range []uint16{dns.TypeAAAA, dns.TypeHTTPS, dns.TypeSVCB} {
			for _, name := range []string{"album.example.com.", "a.home.example.com.", "chain.example.com."} {
				b.expect(inDefault, name, kind, dns.RcodeSuccess, "")
			}
		}
		b.expect(inDefault, "_8443._https.album.example.com.", dns.TypeHTTPS, dns.RcodeSuccess, "")
		b.expect(inDefault, "a.dyn.example.com.", dns.TypeHTTPS, dns.RcodeSuccess, "")
		b.expect(inDefault, "a.home.example.com.", dns.TypeANY, dns.RcodeSuccess, "127.0.0.3")
		for _, label := range []string{"six", "secret", "stopped", "unknown", "ping"} {
			b.expect(inDefault, label+".example.com.", dns.TypeA, dns.RcodeSuccess, "")
		}
		// The network vault is internal, and has no grant to the proxy's network.
		b.expect(inVault, "a.home.example.com.", dns.TypeA, dns.RcodeNameError, "")
		b.expect(inVault, "secret.example.com.", dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
		b.expect(inVault, "secret.example.com.", dns.TypeTXT, dns.RcodeSuccess, "")
	}
	if n := asked.Load(); n != 0 {
		t.Errorf("the upstream resolver was asked %d times", n)
	}
}

func TestOverrideIsSaved(t *testing.T) {
	state := filepath.Join(t.TempDir(), "zone.json")
	b := startServer(t, state)
	b.Apply(overrideZone(t, defaultSubnet))
	b.resign()
	a := New(Config{StateFile: state}).zone.Resolve(dns.Question{Name: "a.home.example.com.", Qtype: dns.TypeA}, addr(inDefault))
	if got := dnstest.Values(a.RRs); got != "127.0.0.3" {
		t.Errorf("a server without an agent answers %q", got)
	}
}

// TestOverrideInDocker asks at the address of Docker's resolver, which would forward a query that is left to it.
func TestOverrideInDocker(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	u := overrideZone(t, defaultSubnet)
	u.Hosts = append(u.Hosts, zone.Host{Addr: addr(inDefault), Network: "default", Name: "app", Owner: "app"})
	s.zone.Apply(u)
	onBridge := func(name, lease, docker string) *control.Relay {
		link := control.DockerLink{Network: "default", DockerNetwork: "proxy", Lease: addr(lease), Addr: addr(docker), Connected: true}
		r := &control.Relay{Owner: name, Client: link.Lease, DockerNames: []string{"app", "mail.home.example.com", "traefik"}, Links: []control.DockerLink{link}}
		s.relays.byLease[link.Lease] = r
		return r
	}
	app := onBridge("app", inDefault, "172.18.0.2")
	onBridge("traefik", "127.0.0.3", "172.18.0.3")
	const docker = "Docker answers"
	for _, tt := range []struct {
		name string
		kind uint16
		want string
	}{
		{"album.example.com.", dns.TypeA, "192.168.1.77"},
		{"a.home.example.com.", dns.TypeA, "172.18.0.3"},
		{"a.home.example.com.", dns.TypeAAAA, ""},
		{"a.home.example.com.", dns.TypeHTTPS, ""},
		{"a.home.example.com.", dns.TypeTXT, docker},
		{"stopped.example.com.", dns.TypeA, ""},
		{"mail.home.example.com.", dns.TypeA, docker},
		{"mail.home.example.com.", dns.TypeHTTPS, ""},
		{"example.com.", dns.TypeA, docker},
		{"secret.example.com.", dns.TypeA, docker},
	} {
		got := docker
		if a, ours := s.answerInDocker(dns.Question{Name: tt.name, Qtype: tt.kind, Qclass: dns.ClassINET}, app); ours {
			got = dnstest.Values(a.RRs)
		}
		if got != tt.want {
			t.Errorf("%s %s: got %q, want %q", tt.name, dns.TypeToString[tt.kind], got, tt.want)
		}
	}
}
