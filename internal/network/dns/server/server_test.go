package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
)

// bed is a server with a resolver of the host's that the test plays.
type bed struct {
	testing.TB
	*Server
	at     string // where it answers
	conf   string // the host's resolv.conf
	resign func()
}

// startServer starts one at an address of lo; its clients are all others of lo. Upstream
// servers share its port, and their timeout is longer than a client's, so no test passes by it.
func startServer(t testing.TB, state string, servers ...string) *bed {
	t.Helper()
	b := &bed{TB: t, conf: filepath.Join(t.TempDir(), "resolv.conf")}
	b.resolvers(servers...)
	listen := addr("127.0.0.53")
	l, err := net.Listen("tcp", "127.0.0.53:0") // a port that is free
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	_ = l.Close() // it has accepted nothing
	b.Server = New(Config{StateFile: state, ResolvConf: b.conf, Port: uint16(port)})
	b.host.port, b.host.timeout, b.forwardTimeout = b.cfg.Port, 2*wait.Timeout, 2*wait.Timeout
	b.at = net.JoinHostPort(listen.String(), strconv.Itoa(port))
	clients := []netip.Prefix{netip.MustParsePrefix("127.0.1.0/24"), netip.MustParsePrefix("127.0.0.9/32")}
	b.Apply(zone.Update{Settings: &zone.Settings{Listen: listen, Clients: clients, Forwarded: clients}})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- b.Server.Run(ctx) }()
	b.resign = func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		done <- nil
	}
	t.Cleanup(b.resign)
	wait.Until(t, "the server answers", func() error {
		_, _, err := b.ask("127.0.0.9", "stellar.internal.", dns.TypeSOA, "udp")
		return err
	})
	return b
}

func (b *bed) resolvers(servers ...string) {
	text := "search corp.example\n"
	for _, s := range servers {
		text += "nameserver " + s + "\n"
	}
	if err := os.WriteFile(b.conf, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
}

// ask asks from an address.
func (b *bed) ask(from, name string, kind uint16, network string) (*dns.Msg, time.Duration, error) {
	local := net.Addr(&net.UDPAddr{IP: net.ParseIP(from)})
	if network == "tcp" {
		local = &net.TCPAddr{IP: net.ParseIP(from)}
	}
	c := dns.Client{Net: network, Timeout: wait.Timeout, Dialer: &net.Dialer{LocalAddr: local}}
	return c.Exchange(new(dns.Msg).SetQuestion(name, kind).SetEdns0(maxUDP, false), b.at)
}

func (b *bed) must(name string, kind uint16, network string) *dns.Msg {
	b.Helper()
	m, _, err := b.ask("127.0.0.9", name, kind, network)
	if err != nil {
		b.Fatalf("%s: %v", name, err)
	}
	return m
}

// upstream plays a resolver at an address of lo; a nil answer is not sent.
func (b *bed) upstream(at string, answer func(*dns.Msg) *dns.Msg) *atomic.Int64 {
	b.Helper()
	asked := new(atomic.Int64)
	h := dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		asked.Add(1)
		if r := answer(m); r != nil {
			if w.RemoteAddr().Network() == "udp" {
				size := dns.MinMsgSize
				if o := m.IsEdns0(); o != nil {
					size = int(o.UDPSize())
				}
				r.Truncate(size)
			}
			_ = w.WriteMsg(r)
		}
	})
	for _, network := range []string{"udp", "tcp"} {
		up := make(chan struct{})
		s := &dns.Server{Addr: netip.AddrPortFrom(addr(at), b.host.port).String(), Net: network, Handler: h, NotifyStartedFunc: func() { close(up) }}
		failed := make(chan error, 1)
		go func() { failed <- s.ListenAndServe() }()
		select {
		case <-up:
		case err := <-failed:
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = s.Shutdown() })
	}
	return asked
}

func says(value string) func(*dns.Msg) *dns.Msg {
	return func(m *dns.Msg) *dns.Msg {
		r := new(dns.Msg).SetReply(m)
		rr, err := dns.NewRR(m.Question[0].Name + " 60 IN " + value)
		if err != nil {
			panic(err)
		}
		r.Answer = []dns.RR{rr}
		return r
	}
}

func TestOtherNamesGoToTheHostsResolver(t *testing.T) {
	b := startServer(t, "", "127.0.3.1")
	b.upstream("127.0.3.1", says("A 192.0.2.7"))
	for _, network := range []string{"udp", "tcp"} {
		if m := b.must("www.example.com.", dns.TypeA, network); dnstest.Values(m.Answer) != "192.0.2.7" {
			t.Errorf("%s: %s", network, m)
		}
	}
	// Another resolver is taken up without a restart.
	b.upstream("127.0.3.2", says("A 192.0.2.8"))
	b.resolvers("127.0.3.2")
	wait.Until(t, "resolv.conf is read again", func() error {
		if got := dnstest.Values(b.must("www.example.com.", dns.TypeA, "udp").Answer); got != "192.0.2.8" {
			return fmt.Errorf("answer %q", got)
		}
		return nil
	})
	b.Apply(zone.Update{Records: []zone.Record{{Name: "away.default." + zone.Domain, Target: "www.example.com."}}})
	if m := b.must("away.default."+zone.Domain, dns.TypeA, "udp"); dnstest.Values(m.Answer) != "192.0.2.8 www.example.com." {
		t.Errorf("an alias of a name outside: %s", m)
	}
}

// TestOneResolverAfterTheOther: the second server is not asked while the first answers, not
// even to say that there is no such name, and it is when the first is dead.
func TestOneResolverAfterTheOther(t *testing.T) {
	b := startServer(t, "", "127.0.3.3", "127.0.3.4")
	public := b.upstream("127.0.3.4", says("A 192.0.2.66"))
	if m := b.must("www.example.com.", dns.TypeA, "udp"); dnstest.Values(m.Answer) != "192.0.2.66" {
		t.Errorf("with a dead first one: %s", m)
	}
	public.Store(0)
	b.upstream("127.0.3.3", func(m *dns.Msg) *dns.Msg {
		time.Sleep(300 * time.Millisecond)
		return new(dns.Msg).SetRcode(m, dns.RcodeNameError)
	})
	if m := b.must("private.example.com.", dns.TypeA, "udp"); m.Rcode != dns.RcodeNameError || public.Load() != 0 {
		t.Errorf("the first one's word: %s, the second was asked %d times", dns.RcodeToString[m.Rcode], public.Load())
	}
}

// TestDeadResolver: a closed port fails the query without a wait for the timeout.
func TestDeadResolver(t *testing.T) {
	b := startServer(t, "", "127.0.3.5")
	m, _, err := b.ask("127.0.0.9", "www.example.com.", dns.TypeA, "udp")
	if err != nil || m.Rcode != dns.RcodeServerFailure {
		t.Errorf("%v %v", m, err)
	}
}

// TestSilentResolver: an upstream server that does not answer runs into the timeout.
func TestSilentResolver(t *testing.T) {
	b := startServer(t, "", "127.0.3.9")
	b.upstream("127.0.3.9", func(*dns.Msg) *dns.Msg { return nil })
	r := newResolver(b.conf, b.own)
	r.port, r.timeout = b.host.port, 20*time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	_, err := r.exchange(ctx, packQuery(t, "www.example.com."), "udp")
	if e, ok := errors.AsType[net.Error](err); !ok || !e.Timeout() || ctx.Err() != nil {
		t.Errorf("error = %v, want the resolver's own timeout", err)
	}
}

func packQuery(t testing.TB, name string) []byte {
	t.Helper()
	raw, err := new(dns.Msg).SetQuestion(name, dns.TypeA).Pack()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// TestLoop: the host's resolver asks us, who would ask it.
func TestLoop(t *testing.T) {
	b := startServer(t, "", "127.0.0.53", "127.0.3.6")
	b.upstream("127.0.3.6", func(m *dns.Msg) *dns.Msg {
		r, _, err := b.ask("127.0.0.53", m.Question[0].Name, m.Question[0].Qtype, "udp") // from the host's own address
		if err != nil {
			return nil
		}
		return r.SetRcode(m, r.Rcode)
	})
	m, _, err := b.ask("127.0.0.9", "www.example.com.", dns.TypeA, "udp")
	if err != nil || m.Rcode != dns.RcodeRefused {
		t.Errorf("%v %v", m, err)
	}
}

// TestLargeAnswers: 4 KB by UDP for who takes so much, else by TCP; ours and others'.
func TestLargeAnswers(t *testing.T) {
	b := startServer(t, "", "127.0.3.7")
	text := `TXT "` + strings.Repeat("x", 250) + `"`
	b.upstream("127.0.3.7", func(m *dns.Msg) *dns.Msg {
		r := says(text)(m)
		for range 14 {
			r.Answer = append(r.Answer, dns.Copy(r.Answer[0]))
		}
		return r
	})
	var hosts []zone.Host
	for i := range 200 {
		hosts = append(hosts, zone.Host{Addr: netip.AddrFrom4([4]byte{172, 16, 0, byte(i)}), Network: "default", Name: "h" + strconv.Itoa(i), Services: []string{"all"}})
	}
	b.Apply(zone.Update{Hosts: hosts})
	for name, kind := range map[string]uint16{"big.example.com.": dns.TypeTXT, "all.default." + zone.Domain: dns.TypeA} {
		want := map[string]int{"big.example.com.": 15, "all.default." + zone.Domain: 200}[name]
		for _, network := range []string{"udp", "tcp"} {
			if m := b.must(name, kind, network); len(m.Answer) != want || m.Truncated {
				t.Errorf("%s by %s: %d records, truncated %v", name, network, len(m.Answer), m.Truncated)
			}
		}
		c := dns.Client{Timeout: wait.Timeout, Dialer: &net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP("127.0.0.9")}}}
		m, _, err := c.Exchange(new(dns.Msg).SetQuestion(name, kind), b.at)
		if m != nil {
			m.Compress = true
		}
		if name == "all.default."+zone.Domain && (err != nil || !m.Truncated || m.Len() > dns.MinMsgSize) {
			t.Errorf("%s in 512 bytes: %v", name, err)
		}
	}
}

// TestOnlyContainersAreAnswered: others get nothing, by whatever protocol.
func TestOnlyContainersAreAnswered(t *testing.T) {
	b := startServer(t, "")
	c := dns.Client{Timeout: 200 * time.Millisecond, Dialer: &net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP("127.0.2.1")}}}
	if m, _, err := c.Exchange(new(dns.Msg).SetQuestion(zone.Domain, dns.TypeSOA), b.at); err == nil {
		t.Errorf("a stranger was answered: %s", m)
	}
	if m, _, err := b.ask("127.0.2.1", zone.Domain, dns.TypeSOA, "tcp"); err == nil {
		t.Errorf("a stranger was answered by TCP: %s", m)
	}
}

// TestNonsense: what is no question is refused or ignored, and the next one is answered.
func TestNonsense(t *testing.T) {
	b := startServer(t, "")
	c, err := net.Dial("udp", b.at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, m := range []string{"", "x", strings.Repeat("\xff", 600), strings.Repeat("\x00", 12), "ab\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\xc0\x0c\x00\x01\x00\x01", "ab\x80\x00\x00\x01\x00\x00\x00\x00\x00\x00"} {
		if _, err := c.Write([]byte(m)); err != nil {
			t.Fatal(err)
		}
	}
	for code, change := range map[int]func(*dns.Msg){
		dns.RcodeNotImplemented: func(m *dns.Msg) { m.Opcode = dns.OpcodeUpdate },
		dns.RcodeRefused:        func(m *dns.Msg) { m.Question[0].Qclass = dns.ClassCHAOS },
		dns.RcodeFormatError:    func(m *dns.Msg) { m.Question = append(m.Question, m.Question[0]) },
	} {
		m := new(dns.Msg).SetQuestion(zone.Domain, dns.TypeA)
		change(m)
		client := dns.Client{Timeout: wait.Timeout, Dialer: &net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP("127.0.0.9")}}}
		if r, _, err := client.Exchange(m, b.at); err != nil || r.Rcode != code {
			t.Errorf("want %s: %v %v", dns.RcodeToString[code], r, err)
		}
	}
}

// stalledUpstream starts a server with the host db, whose upstream answers www.example.com
// and holds all other queries until the test ends. It returns the count of upstream queries
// and a second client's socket.
func stalledUpstream(t testing.TB) (*bed, *atomic.Int64, *net.UDPConn) {
	t.Helper()
	b := startServer(t, "", "127.0.3.8")
	asked := b.upstream("127.0.3.8", func(m *dns.Msg) *dns.Msg {
		if m.Question[0].Name != "www.example.com." {
			<-t.Context().Done()
		}
		return says("A 192.0.2.7")(m)
	})
	b.Apply(zone.Update{Hosts: []zone.Host{{Addr: addr("172.16.0.2"), Network: "default", Name: "db"}}})
	c, err := net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP("127.0.1.66")}, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(b.at)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return b, asked, c
}

// fillShare sends as many queries as one client may have pending, one at a time so that
// no socket buffer overflows.
func (b *bed) fillShare(c net.Conn, asked *atomic.Int64) {
	b.Helper()
	for i := range maxPendingEach {
		if _, err := c.Write(packQuery(b, "n"+strconv.Itoa(i)+".example.com.")); err != nil {
			b.Fatal(err)
		}
		wait.Until(b, "the query is forwarded", func() error {
			if n := asked.Load(); n <= int64(i) {
				return fmt.Errorf("%d of %d queries", n, i+1)
			}
			return nil
		})
	}
}

// TestOneAsksTooMuch: a client whose share of pending queries is full gets SERVFAIL, and other
// clients are answered while those queries are still pending.
func TestOneAsksTooMuch(t *testing.T) {
	b, asked, c := stalledUpstream(t)
	b.fillShare(c, asked)
	if m, _, err := b.ask("127.0.1.66", "www.example.com.", dns.TypeA, "udp"); err != nil || m.Rcode != dns.RcodeServerFailure {
		t.Errorf("beyond the share: %v %v", m, err)
	}
	for name, want := range map[string]string{"db.default." + zone.Domain: "172.16.0.2", "www.example.com.": "192.0.2.7"} {
		if m := b.must(name, dns.TypeA, "udp"); dnstest.Values(m.Answer) != want {
			t.Errorf("another client: %s", m)
		}
	}
}

// TestLastZoneIsKept: a server that starts without an agent answers what was known last, and
// denies nothing.
func TestLastZoneIsKept(t *testing.T) {
	state := filepath.Join(t.TempDir(), "dns", "zone.json")
	b := startServer(t, state)
	yes := true
	b.Apply(zone.Update{Current: &yes, Hosts: []zone.Host{{Addr: addr("172.16.0.2"), Network: "default", Node: nodeA, Name: "db"}}, Networks: []zone.Network{{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/12")}}})
	if m := b.must("nobody.default."+zone.Domain, dns.TypeA, "udp"); m.Rcode != dns.RcodeNameError {
		t.Errorf("with an agent: %s", m)
	}
	b.resign()
	next := New(Config{StateFile: state, ResolvConf: b.conf, Port: b.cfg.Port})
	if got, want := next.settings.Load().Listen, addr("127.0.0.53"); got != want {
		t.Errorf("it would answer at %s", got)
	}
	ask := func(name string) zone.Answer {
		return next.zone.Resolve(dns.Question{Name: name + ".default." + zone.Domain, Qtype: dns.TypeA}, addr("172.16.0.9"))
	}
	if a := ask("db"); dnstest.Values(a.RRs) != "172.16.0.2" {
		t.Errorf("%+v", a)
	}
	if a := ask("nobody"); a.Code != dns.RcodeRefused {
		t.Errorf("%+v", a)
	}
	if err := os.WriteFile(state, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	New(Config{StateFile: state}) // begins anew
}
