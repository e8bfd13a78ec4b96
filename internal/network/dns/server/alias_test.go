package server

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// TestAliasOfContainer: a CNAME leads to a container by each of its names, whether `dns set` or
// an upstream server has the record.
func TestAliasOfContainer(t *testing.T) {
	b := startServer(t, "", "127.0.3.20")
	const db = "db.default." + zone.Domain
	b.upstream("127.0.3.20", func(m *dns.Msg) *dns.Msg {
		target := map[string]string{"db.example.com.": db, "gone.example.com.": "gone.default." + zone.Domain, "ring.example.com.": "ring." + zone.Domain}[m.Question[0].Name]
		if target == "" {
			return says("A 192.0.2.7")(m)
		}
		r := says("CNAME " + target)(m)
		r.Rcode = dns.RcodeNameError
		return r
	})
	u := vaultZone(defaultSubnet)
	u.Hosts = append(u.Hosts, zone.Host{Addr: addr("127.0.0.3"), Network: "default", Name: "db"})
	u.Records = []zone.Record{{Name: "printer." + zone.Domain, Addr: netip.MustParseAddr("192.0.2.99")}}
	for name, target := range map[string]string{
		"short": "db.", "dotted": "db.default.", "chain": "short.", "office": "printer.default." + zone.Domain, "lan": "printer.lan.", "nas": "nas.",
		"secret": "db.vault.", "public": "db.example.com.", "ping": "pong." + zone.Domain, "pong": "ping." + zone.Domain, "ring": "ring.example.com.",
	} {
		u.Records = append(u.Records, zone.Record{Name: name + "." + zone.Domain, Target: target})
	}
	b.Apply(u)
	for _, tt := range []struct {
		from, name string
		code       int
		want       string
	}{
		{inDefault, "short.", dns.RcodeSuccess, "127.0.0.3 db."},
		{inVault, "short.", dns.RcodeSuccess, "127.0.1.3 db."},
		{inDefault, "dotted.", dns.RcodeSuccess, "127.0.0.3 " + db},
		{inDefault, "chain.", dns.RcodeSuccess, "127.0.0.3 db. short."},
		{inDefault, "office.", dns.RcodeSuccess, "192.0.2.99 printer.default." + zone.Domain},
		{inDefault, "lan.", dns.RcodeSuccess, "192.0.2.7 printer.lan."},
		{inDefault, "nas.", dns.RcodeSuccess, "192.0.2.7 nas."},
		{inVault, "secret.", dns.RcodeSuccess, "127.0.1.3 db.vault." + zone.Domain},
		{inDefault, "secret.", dns.RcodeSuccess, "192.0.2.7 db.vault."}, // an outside name for this network
		{inDefault, "db.example.com.", dns.RcodeSuccess, "127.0.0.3 " + db},
		{inDefault, "public.", dns.RcodeSuccess, "127.0.0.3 " + db + " db.example.com."},
		{inDefault, "gone.example.com.", dns.RcodeNameError, "gone.default." + zone.Domain},
		{inDefault, "ping.", dns.RcodeServerFailure, ""},
		{inDefault, "ring.", dns.RcodeServerFailure, ""},
	} {
		b.expect(tt.from, tt.name, dns.TypeA, tt.code, tt.want)
	}
	b.expect(inDefault, "short.", dns.TypeAAAA, dns.RcodeSuccess, "db.")
	b.expect(inDefault, "dotted.", dns.TypeCNAME, dns.RcodeSuccess, db)
}
