package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
)

// The subnets of a node with the networks default and vault, and a container of each.
var (
	defaultSubnet, vaultSubnet = netip.MustParsePrefix("127.0.0.0/24"), netip.MustParsePrefix("127.0.1.0/24")
	inDefault, inVault         = "127.0.0.9", "127.0.1.2"
)

// vaultZone has the two networks, and forwards for the given subnets.
func vaultZone(forwarded ...netip.Prefix) zone.Update {
	return zone.Update{
		Settings: &zone.Settings{Listen: addr("127.0.0.53"), Clients: []netip.Prefix{vaultSubnet, defaultSubnet}, Forwarded: forwarded},
		Networks: []zone.Network{{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/16")}, {Name: "vault", Prefix: vaultSubnet}},
		Hosts:    []zone.Host{{Addr: addr("127.0.1.3"), Network: "vault", Name: "db"}},
		Records:  []zone.Record{{Name: "away." + zone.Domain, Target: "www.example.com."}, {Name: "indirect." + zone.Domain, Target: "away." + zone.Domain}},
		Current:  new(true),
	}
}

// expect asks by UDP and TCP.
func (b *bed) expect(from, name string, kind uint16, code int, value string) {
	b.Helper()
	for _, network := range []string{"udp", "tcp"} {
		m, _, err := b.ask(from, name, kind, network)
		if err != nil {
			b.Fatalf("%s: %v", name, err)
		}
		if m.Rcode != code || dnstest.Values(m.Answer) != value || !m.RecursionAvailable && code == dns.RcodeNameError {
			b.Errorf("%s asks for %s %s by %s: want %s %q, got\n%s", from, dns.TypeToString[kind], name, network, dns.RcodeToString[code], value, m)
		}
	}
}

// TestInternalNetwork: its containers get the cluster's names, and none of their queries
// reaches the host's resolver.
func TestInternalNetwork(t *testing.T) {
	b := startServer(t, "", "127.0.3.10")
	asked := b.upstream("127.0.3.10", says("A 192.0.2.7"))
	b.Apply(vaultZone(defaultSubnet))
	b.expect(inDefault, "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
	asked.Store(0)

	for _, name := range []string{"www.example.com.", "db.corp.example.", "nobody.", ".", "internal.", "7.2.0.192.in-addr.arpa.", "1.0.ip6.arpa."} {
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeTXT, dns.TypeNS, dns.TypePTR, dns.TypeHTTPS, dns.TypeANY} {
			b.expect(inVault, name, kind, dns.RcodeNameError, "")
		}
	}
	b.expect(inVault, "away.", dns.TypeA, dns.RcodeNameError, "www.example.com.")
	b.expect(inVault, "indirect."+zone.Domain, dns.TypeA, dns.RcodeNameError, "away."+zone.Domain+" www.example.com.")
	b.expect(inVault, "db.vault."+zone.Domain, dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
	b.expect(inVault, "3.1.0.127.in-addr.arpa.", dns.TypePTR, dns.RcodeSuccess, "db.vault."+zone.Domain)

	// Without an agent, unknown names are looked for in the host's search domains.
	b.Apply(zone.Update{Current: new(false)})
	b.expect(inVault, "secret.vault."+zone.Domain, dns.TypeA, dns.RcodeRefused, "")

	// The subnet is admitted before the zone has its network.
	b.Apply(zone.Update{Networks: vaultZone().Networks[:1]})
	b.expect(inVault, "www.example.com.", dns.TypeA, dns.RcodeNameError, "")
	if n := asked.Load(); n != 0 {
		t.Errorf("the host's resolver was asked %d times", n)
	}

	b.Apply(vaultZone(defaultSubnet, vaultSubnet))
	b.expect(inVault, "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
}

// TestInternalNetworkIsSaved: a server that starts without an agent knows which networks are internal.
func TestInternalNetworkIsSaved(t *testing.T) {
	state := filepath.Join(t.TempDir(), "zone.json")
	b := startServer(t, state)
	b.Apply(vaultZone(defaultSubnet))
	wait.Until(t, "the settings are saved", func() error {
		next := New(Config{StateFile: state})
		if d, v := next.mayForward(addr("127.0.0.10")), next.mayForward(addr(inVault)); !d || v {
			return fmt.Errorf("forwards for default: %t, for vault: %t", d, v)
		}
		return nil
	})
}

// releasedZone is a file of a release that did not save which networks are internal.
const releasedZone = `{"whole":true,"done":true,"settings":{"listen":"127.0.0.53","clients":["127.0.0.0/24","127.0.1.0/24"],"node":"a"},
"networks":[{"name":"default","prefix":"127.0.0.0/16"},{"name":"vault","prefix":"127.0.1.0/24"}],"machines":[],
"hosts":[{"addr":"127.0.1.3","network":"vault","node":"0000000000000000000000000000000a","name":"db","owner":"default/db"}],
"records":[{"name":"away.stellar.internal.","target":"www.example.com."}]}`

func releasedState(t *testing.T) string {
	t.Helper()
	state := filepath.Join(t.TempDir(), "zone.json")
	if err := os.WriteFile(state, []byte(releasedZone), 0o600); err != nil {
		t.Fatal(err)
	}
	return state
}

// TestReleasedZone: until the agent says more, only the default network is forwarded, also
// after the zone was saved again.
func TestReleasedZone(t *testing.T) {
	state := releasedState(t)
	if err := New(Config{StateFile: state}).Save(); err != nil {
		t.Fatal(err)
	}
	b := startServer(t, "", "127.0.3.11")
	asked := b.upstream("127.0.3.11", says("A 192.0.2.7"))
	saved := New(Config{StateFile: state})
	u := saved.zone.All()
	u.Settings = saved.settings.Load()
	b.Apply(u)

	b.expect(inVault, "db.", dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
	b.expect(inVault, "www.example.com.", dns.TypeA, dns.RcodeNameError, "")
	b.expect(inVault, "away.", dns.TypeA, dns.RcodeNameError, "www.example.com.")
	b.expect(inVault, "secret.vault."+zone.Domain, dns.TypeA, dns.RcodeRefused, "")
	if n := asked.Load(); n != 0 {
		t.Errorf("the host's resolver was asked %d times", n)
	}
	b.expect(inDefault, "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
}

// TestLocalQueryIsOfDefault: `stellar dns query` does not become a container of whichever
// network comes first.
func TestLocalQueryIsOfDefault(t *testing.T) {
	b := startServer(t, "", "127.0.3.12")
	b.upstream("127.0.3.12", says("A 192.0.2.7"))
	b.Apply(vaultZone(defaultSubnet))
	w := httptest.NewRecorder()
	b.query(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, control.PathQuery, strings.NewReader(string(packQuery(t, "www.example.com.")))))
	var m dns.Msg
	if err := m.Unpack(w.Body.Bytes()); err != nil || dnstest.Values(m.Answer) != "192.0.2.7" {
		t.Errorf("%v\n%s", err, &m)
	}
}

// TestChosenResolvers: stellar.io/dns replaces the host's resolver for one container, and opens no network.
func TestChosenResolvers(t *testing.T) {
	b := startServer(t, "", "127.0.3.10")
	b.upstream("127.0.3.10", says("A 192.0.2.7"))
	b.upstream("127.1.3.11", says("A 192.0.2.8"))
	askedInVault := b.upstream("127.0.1.53", says("A 192.0.2.9"))
	u := vaultZone(defaultSubnet)
	u.Hosts = append(u.Hosts,
		zone.Host{Addr: addr("127.0.0.2"), Network: "default", Name: "app", Resolvers: []netip.Addr{addr("127.1.3.12"), addr("127.1.3.11")}},
		zone.Host{Addr: addr("127.0.0.3"), Network: "default", Name: "outsider", Resolvers: []netip.Addr{addr("127.0.1.53")}},
		zone.Host{Addr: addr("127.0.0.4"), Network: "default", Name: "loop", Resolvers: []netip.Addr{u.Settings.Listen}},
		zone.Host{Addr: addr(inVault), Network: "vault", Name: "internal", Resolvers: []netip.Addr{addr("127.1.3.11")}})
	b.Apply(u)
	b.expect("127.0.0.2", "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.8")
	b.expect("127.0.0.2", "away.", dns.TypeA, dns.RcodeSuccess, "192.0.2.8 www.example.com.")
	b.expect("127.0.0.2", "loop.", dns.TypeA, dns.RcodeSuccess, "127.0.0.4")
	b.expect("127.0.0.3", "www.example.com.", dns.TypeA, dns.RcodeServerFailure, "")
	b.expect("127.0.0.4", "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
	b.expect(inVault, "www.example.com.", dns.TypeA, dns.RcodeNameError, "")
	if n := askedInVault.Load(); n != 0 {
		t.Errorf("a resolver in a network without a grant was asked %d times", n)
	}
}

// TestForwardsUnlessAllInternal also shows that the saved zone has a container's networks and links.
func TestForwardsUnlessAllInternal(t *testing.T) {
	state := filepath.Join(t.TempDir(), "zone.json")
	b := startServer(t, state, "127.0.3.10")
	b.upstream("127.0.3.10", says("A 192.0.2.7"))
	u := vaultZone(defaultSubnet)
	u.Networks = append(u.Networks, zone.Network{Name: "safe", Prefix: netip.MustParsePrefix("127.0.2.0/24")}, zone.Network{Name: "safe", Prefix: netip.MustParsePrefix("127.0.7.0/24")})
	u.Hosts = append(u.Hosts,
		zone.Host{Addr: addr("127.0.1.4"), Network: "vault", Name: "proxy", Networks: []string{"vault", "default"}},
		zone.Host{Addr: addr("127.0.1.5"), Network: "vault", Name: "worker", Networks: []string{"vault", "safe"}, Links: map[string]string{"k": "keys"}},
		zone.Host{Addr: addr("127.0.7.2"), Network: "safe", Name: "keys"})
	b.Apply(u)
	b.expect("127.0.1.4", "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
	b.expect("127.0.1.5", "www.example.com.", dns.TypeA, dns.RcodeNameError, "")
	b.expect("127.0.1.5", "2.7.0.127.in-addr.arpa.", dns.TypePTR, dns.RcodeSuccess, "keys.safe."+zone.Domain)
	if err := b.Save(); err != nil {
		t.Fatal(err)
	}
	next := New(Config{StateFile: state})
	if mixed, internal := next.mayForward(addr("127.0.1.4")), next.mayForward(addr("127.0.1.5")); !mixed || internal {
		t.Errorf("after a restart it forwards with an outbound network: %t, without: %t", mixed, internal)
	}
	for _, name := range []string{"keys.", "k."} {
		if a := next.zone.Resolve(dns.Question{Name: name + zone.Domain, Qtype: dns.TypeA}, addr("127.0.1.5")); dnstest.Values(a.RRs) != "127.0.7.2" {
			t.Errorf("after a restart %s is %q", name, dnstest.Values(a.RRs))
		}
	}
}
