package server

import (
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
)

// TestMachineName checks that a container reaches its machine by the machine's host name, whatever the host's resolver
// says about that name.
func TestMachineName(t *testing.T) {
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	if !isMachineName(name+".", name) {
		t.Skipf("the host name %q is not a machine's own", name)
	}
	b := startServer(t, "", "127.0.0.2")
	settings := *b.settings.Load()
	settings.Node = "alpha"
	b.Apply(zone.Update{Settings: &settings, Machines: []zone.Machine{{ID: nodeA, Name: "alpha", At: netip.MustParseAddrPort("192.0.2.11:9640")}}})
	var record atomic.Pointer[string]
	b.upstream("127.0.0.2", func(m *dns.Msg) *dns.Msg {
		if *record.Load() == "" {
			return new(dns.Msg).SetRcode(m, dns.RcodeNameError)
		}
		return says(*record.Load())(m)
	})
	short, _, _ := strings.Cut(name, ".")
	for _, tt := range []struct {
		name           string
		kind           uint16
		upstream, want string
	}{
		{name + ".", dns.TypeA, "A 127.0.1.1", "NOERROR 192.0.2.11"},
		{strings.ToUpper(short) + ".", dns.TypeA, "A 127.0.0.2", "NOERROR 192.0.2.11"},
		{name + ".", dns.TypeA, "", "NOERROR 192.0.2.11"},
		{name + ".", dns.TypeAAAA, "", "NOERROR "},
		{name + ".", dns.TypeAAAA, "AAAA ::1", "NOERROR "},
		{name + ".", dns.TypeA, "A 198.51.100.7", "NOERROR 198.51.100.7"},
		{short + ".corp.example.", dns.TypeA, "A 127.0.0.1", "NOERROR 192.0.2.11"}, // The host searches this domain.
		{short + ".corp.example.", dns.TypeA, "", "NXDOMAIN "},
		{short + ".home.example.", dns.TypeA, "A 127.0.1.1", "NOERROR 192.0.2.11"},
		{short + ".localtest.example.", dns.TypeA, "A 127.0.0.1", "NOERROR 127.0.0.1"},
		{"2.0.0.127.blocklist.example.", dns.TypeA, "A 127.0.1.1", "NOERROR 127.0.1.1"},
	} {
		record.Store(&tt.upstream)
		m := b.must(tt.name, tt.kind, "udp")
		if got := dns.RcodeToString[m.Rcode] + " " + dnstest.Values(m.Answer); got != tt.want {
			t.Errorf("%s %s, upstream %q: %q, want %q", dns.TypeToString[tt.kind], tt.name, tt.upstream, got, tt.want)
		}
	}
}
