package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
)

// addReplica adds the i-th container of the service web.
func addReplica(s *Server, i int) {
	s.Apply(zone.Update{Hosts: []zone.Host{{Addr: netip.AddrFrom4([4]byte{172, 16, byte(i % 3 * 100), byte(i)}), Network: "default", Name: fmt.Sprint("web-", i), Services: []string{"web"}, Port: 80}}})
}

// answerLocally returns the server's reply to a query that needs no upstream, and its size.
func answerLocally(t *testing.T, s *Server, m *dns.Msg, network string) (*dns.Msg, int) {
	t.Helper()
	raw, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	raw, _ = s.first(&query{raw: raw, client: addr("172.16.9.9"), network: network})
	reply := new(dns.Msg)
	if err := reply.Unpack(raw); err != nil {
		t.Fatalf("reply to %v: %v", m.Question, err)
	}
	return reply, len(raw)
}

// TestAnswerSizes: for 1 to 200 replicas, a reply fits the client's buffer, and is marked as
// truncated exactly if answers are missing.
func TestAnswerSizes(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	alias := strings.Repeat(strings.Repeat("x", 55)+".", 3) + zone.Domain
	s.Apply(zone.Update{Records: []zone.Record{{Name: alias, Target: "web.default." + zone.Domain}}})
	for replicas := 1; replicas <= 200 && !t.Failed(); replicas++ {
		addReplica(s, replicas)
		for _, q := range []struct {
			name    string
			kind    uint16
			answers int
		}{
			{"_http._tcp.web.default." + zone.Domain, dns.TypeSRV, replicas},
			{"web.default." + zone.Domain, dns.TypeA, replicas},
			{strings.ToUpper(alias), dns.TypeA, replicas + 1},
		} {
			for _, c := range []struct {
				network   string
				edns, max int
			}{{"udp", 0, 512}, {"udp", 100, 512}, {"udp", 1232, 1232}, {"udp", 4096, 4096}, {"udp", 32768, 32768}, {"tcp", 0, 65535}} {
				m := new(dns.Msg).SetQuestion(q.name, q.kind)
				if c.edns != 0 {
					m.SetEdns0(uint16(c.edns), false)
				}
				r, size := answerLocally(t, s, m, c.network)
				complete := len(r.Answer) == q.answers
				if size > c.max || r.Truncated == complete || len(r.Answer) == 0 || c.max > 4096 && !complete || (r.IsEdns0() != nil) != (c.edns != 0) {
					t.Errorf("%d replicas, %s, %+v: %d bytes, %d answers, truncated %v, EDNS %v", replicas, dns.TypeToString[q.kind], c, size, len(r.Answer), r.Truncated, r.IsEdns0() != nil)
				}
			}
		}
	}
}

// TestTruncatedSRVIsStable: a client that uses a truncated answer, as HAProxy does, gets the
// same targets each time.
func TestTruncatedSRVIsStable(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	for i := range 30 {
		addReplica(s, i)
	}
	var seen []string
	for range 5 {
		r, _ := answerLocally(t, s, new(dns.Msg).SetQuestion("_http._tcp.web.default."+zone.Domain, dns.TypeSRV), "udp")
		seen = append(seen, dnstest.Values(r.Answer))
	}
	if len(slices.Compact(seen)) != 1 {
		t.Errorf("the targets change: %q", seen)
	}
}

func TestEDNS(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	addReplica(s, 1)
	for name, tt := range map[string]struct {
		change func(*dns.Msg)
		code   int
	}{
		"version 0":      {func(*dns.Msg) {}, dns.RcodeSuccess},
		"DO":             {func(m *dns.Msg) { m.IsEdns0().SetDo() }, dns.RcodeSuccess},
		"unknown option": {func(m *dns.Msg) { m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: 65001}} }, dns.RcodeSuccess},
		"version 1":      {func(m *dns.Msg) { m.IsEdns0().SetVersion(1) }, dns.RcodeBadVers},
		"outside name":   {func(m *dns.Msg) { m.IsEdns0().SetVersion(255); m.Question[0].Name = "example.com." }, dns.RcodeBadVers},
		"two OPTs":       {func(m *dns.Msg) { m.SetEdns0(512, false) }, dns.RcodeFormatError},
	} {
		m := new(dns.Msg).SetQuestion("web.default."+zone.Domain, dns.TypeA).SetEdns0(1232, false)
		tt.change(m)
		r, _ := answerLocally(t, s, m, "udp")
		opt := r.IsEdns0()
		if r.Rcode != tt.code || (len(r.Answer) > 0) != (tt.code == dns.RcodeSuccess) || opt == nil || opt.Version() != 0 || len(opt.Option) > 0 || opt.Do() != m.IsEdns0().Do() {
			t.Errorf("%s: want rcode %d, got\n%s", name, tt.code, r)
		}
	}
}
