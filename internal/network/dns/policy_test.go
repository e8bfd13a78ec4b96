package dns

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx/wait"
)

// The subnets of a node with the networks default and vault, and a container of each.
var (
	defaultSubnet, vaultSubnet = netip.MustParsePrefix("127.0.0.0/24"), netip.MustParsePrefix("127.0.1.0/24")
	inDefault, inVault         = "127.0.0.9", "127.0.1.2"
)

// vaultZone has the two networks, and forwards for the given subnets.
func vaultZone(forwarded ...netip.Prefix) Update {
	return Update{
		Settings: &Settings{Listen: addr("127.0.0.53"), Clients: []netip.Prefix{vaultSubnet, defaultSubnet}, Forwarded: forwarded},
		Networks: []Network{{Name: "default", Prefix: netip.MustParsePrefix("127.0.0.0/16")}, {Name: "vault", Prefix: vaultSubnet}},
		Hosts:    []Host{{Addr: addr("127.0.1.3"), Network: "vault", Name: "db"}},
		Records:  []Record{{Name: "away." + Domain, Target: "www.example.com."}, {Name: "indirect." + Domain, Target: "away." + Domain}},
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
		if m.Rcode != code || values(m.Answer) != value || !m.RecursionAvailable && code == dns.RcodeNameError {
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
	b.expect(inVault, "indirect."+Domain, dns.TypeA, dns.RcodeNameError, "away."+Domain+" www.example.com.")
	b.expect(inVault, "db.vault."+Domain, dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
	b.expect(inVault, "3.1.0.127.in-addr.arpa.", dns.TypePTR, dns.RcodeSuccess, "db.vault."+Domain)

	// Without an agent, unknown names are looked for in the host's search domains.
	b.Apply(Update{Current: new(false)})
	b.expect(inVault, "secret.vault."+Domain, dns.TypeA, dns.RcodeRefused, "")

	// The subnet is admitted before the zone has its network.
	b.Apply(Update{Networks: vaultZone().Networks[:1]})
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
		if d, v := next.policyOf(addr("127.0.0.10")), next.policyOf(addr(inVault)); d != forwarded || v != clusterOnly {
			return fmt.Errorf("policy %d for default, %d for vault", d, v)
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
	if err := New(Config{StateFile: state}).save(); err != nil {
		t.Fatal(err)
	}
	b := startServer(t, "", "127.0.3.11")
	asked := b.upstream("127.0.3.11", says("A 192.0.2.7"))
	saved := New(Config{StateFile: state})
	u := saved.zone.all()
	u.Settings = saved.settings.Load()
	b.Apply(u)

	b.expect(inVault, "db.", dns.TypeA, dns.RcodeSuccess, "127.0.1.3")
	b.expect(inVault, "www.example.com.", dns.TypeA, dns.RcodeServerFailure, "")
	b.expect(inVault, "away.", dns.TypeA, dns.RcodeServerFailure, "")
	b.expect(inVault, "secret.vault."+Domain, dns.TypeA, dns.RcodeRefused, "")
	if n := asked.Load(); n != 0 {
		t.Errorf("the host's resolver was asked %d times", n)
	}
	b.expect(inDefault, "www.example.com.", dns.TypeA, dns.RcodeSuccess, "192.0.2.7")
}

// TestHandoverAwaitsPolicy: during an upgrade a query of a named network waits for the new
// agent, but not for ever.
func TestHandoverAwaitsPolicy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{StateFile: releasedState(t), Passed: &Sockets{}}
		if got := New(cfg).awaitPolicy(t.Context(), addr(inVault)); got != undecided {
			t.Errorf("without an agent: policy %d", got)
		}
		s := New(cfg)
		time.AfterFunc(handoverTimeout/2, func() { s.Apply(vaultZone(defaultSubnet, vaultSubnet)) })
		if got := s.awaitPolicy(t.Context(), addr(inVault)); got != forwarded {
			t.Errorf("with an agent: policy %d", got)
		}
	})
}

// TestLocalQueryIsOfDefault: `stellar dns query` does not become a container of whichever
// network comes first.
func TestLocalQueryIsOfDefault(t *testing.T) {
	b := startServer(t, "", "127.0.3.12")
	b.upstream("127.0.3.12", says("A 192.0.2.7"))
	b.Apply(vaultZone(defaultSubnet))
	w := httptest.NewRecorder()
	b.query(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, pathQuery, strings.NewReader(string(packQuery(t, "www.example.com.")))))
	var m dns.Msg
	if err := m.Unpack(w.Body.Bytes()); err != nil || values(m.Answer) != "192.0.2.7" {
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
		Host{Addr: addr("127.0.0.2"), Network: "default", Name: "app", Resolvers: []netip.Addr{addr("127.1.3.12"), addr("127.1.3.11")}},
		Host{Addr: addr("127.0.0.3"), Network: "default", Name: "outsider", Resolvers: []netip.Addr{addr("127.0.1.53")}},
		Host{Addr: addr("127.0.0.4"), Network: "default", Name: "loop", Resolvers: []netip.Addr{u.Settings.Listen}},
		Host{Addr: addr(inVault), Network: "vault", Name: "internal", Resolvers: []netip.Addr{addr("127.1.3.11")}})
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
	e := Endpoint{Addr: addr("172.16.0.2"), Resolvers: "127.0.0.1,0.0.0.0,172.16.0.2,172.20.0.2,192.0.2.1,192.0.2.2,2001:db8::3,192.0.2.4,"}
	if got := fmt.Sprint(parseResolvers(e, []Endpoint{e, {Addr: addr("172.20.0.2")}})); got != "[192.0.2.1 192.0.2.2 2001:db8::3]" {
		t.Errorf("resolvers of %s: %s", e.Resolvers, got)
	}
}
