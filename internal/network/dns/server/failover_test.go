package server

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
)

// fakeUpstream is a server for synctest. The zero value never replies.
type fakeUpstream struct {
	delay  time.Duration
	reply  func(*dns.Msg) *dns.Msg
	lose   int  // queries of each connection that get lost
	closed bool // nothing listens at the port
}

func rcode(code int) func(*dns.Msg) *dns.Msg {
	return func(m *dns.Msg) *dns.Msg { return new(dns.Msg).SetRcode(m, code) }
}

func (u fakeUpstream) serve(c net.Conn) {
	gone := make(chan struct{})
	defer close(gone)
	for b := make([]byte, maxMessage); ; u.lose-- {
		n, err := c.Read(b)
		m := new(dns.Msg)
		if err != nil || m.Unpack(b[:n]) != nil {
			return
		}
		if u.reply == nil || u.lose > 0 {
			continue
		}
		go func(u fakeUpstream) {
			select {
			case <-gone:
			case <-time.After(u.delay):
				if r := u.reply(m); r != nil {
					raw, _ := r.Pack()
					_, _ = c.Write(raw)
				}
			}
		}(u)
	}
}

// fakeUpstreams is a server whose upstreams are 192.0.2.1 and the following addresses.
type fakeUpstreams struct {
	*Server
	t       *testing.T
	mu      sync.Mutex // guards servers
	servers []fakeUpstream
}

func withUpstreams(t *testing.T, servers ...fakeUpstream) *fakeUpstreams {
	t.Helper()
	conf := filepath.Join(t.TempDir(), "resolv.conf")
	lines := []string{"nameserver 192.0.2.1\n", "nameserver 192.0.2.2\n", "nameserver 192.0.2.3\n"}
	if err := os.WriteFile(conf, []byte(strings.Join(lines[:len(servers)], "")), 0o600); err != nil {
		t.Fatal(err)
	}
	f := &fakeUpstreams{Server: New(Config{ResolvConf: conf}), t: t, servers: servers}
	f.Apply(vaultZone(defaultSubnet))
	f.host.dial = func(_ context.Context, _, address string) (net.Conn, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		u := f.servers[netip.MustParseAddrPort(address).Addr().As4()[3]-1]
		if u.closed {
			return nil, syscall.ECONNREFUSED
		}
		ours, theirs := net.Pipe()
		go u.serve(theirs)
		return ours, nil
	}
	return f
}

// lookUp forwards a query, and returns the addresses or the rcode, and the time on synctest's clock.
func (f *fakeUpstreams) lookUp(name string) (string, time.Duration) {
	f.t.Helper()
	q := &query{raw: packQuery(f.t, name), client: addr(inDefault), network: "udp"}
	q.read()
	start := time.Now()
	var m dns.Msg
	if err := m.Unpack(f.forward(f.t.Context(), q)); err != nil {
		f.t.Fatal(err)
	}
	if m.Rcode != dns.RcodeSuccess {
		return dns.RcodeToString[m.Rcode], time.Since(start)
	}
	return dnstest.Values(m.Answer), time.Since(start)
}

// TestFailover: a container gets the answer that the host would, within the 5 s of resolv.conf(5).
func TestFailover(t *testing.T) {
	t.Parallel()
	const slow, slower = 2500 * time.Millisecond, 4 * time.Second
	private, public, denies := says("A 10.0.0.1"), fakeUpstream{reply: says("A 192.0.2.7")}, fakeUpstream{reply: rcode(dns.RcodeNameError)}
	for name, tt := range map[string]struct {
		servers []fakeUpstream
		want    string
	}{
		"slow":                   {[]fakeUpstream{{delay: slow, reply: private}}, "10.0.0.1"},
		"nearly too slow":        {[]fakeUpstream{{delay: 4800 * time.Millisecond, reply: private}}, "10.0.0.1"},
		"lost query":             {[]fakeUpstream{{lose: 1, delay: slow, reply: private}}, "10.0.0.1"},
		"lost query, second":     {[]fakeUpstream{{lose: 1, reply: private}, public}, "10.0.0.1"},
		"slow, second differs":   {[]fakeUpstream{{delay: slow, reply: private}, public}, "10.0.0.1"},
		"slower, second denies":  {[]fakeUpstream{{delay: slower, reply: private}, denies}, "10.0.0.1"},
		"slower, second is dead": {[]fakeUpstream{{delay: slower, reply: private}, {closed: true}}, "10.0.0.1"},
		"silent":                 {[]fakeUpstream{{}}, "SERVFAIL"},
		"silent, second answers": {[]fakeUpstream{{}, public}, "192.0.2.7"},
		"silent, second denies":  {[]fakeUpstream{{}, denies, public}, "NXDOMAIN"},
		"two silent":             {[]fakeUpstream{{}, {}, public}, "192.0.2.7"},
		"closed, second is slow": {[]fakeUpstream{{closed: true}, {delay: slower, reply: private}}, "10.0.0.1"},
		"fails, second answers":  {[]fakeUpstream{{reply: rcode(dns.RcodeServerFailure)}, public}, "192.0.2.7"},
		"refuses, second closed": {[]fakeUpstream{{reply: rcode(dns.RcodeRefused)}, {closed: true}}, "REFUSED"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got, took := withUpstreams(t, tt.servers...).lookUp("www.example.com."); got != tt.want || took >= 5*time.Second {
					t.Errorf("%s after %s, want %s", got, took, tt.want)
				}
			})
		})
	}
}

// TestOversizedUpstreamReply: an upstream that ignores the client's buffer size is truncated.
func TestOversizedUpstreamReply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := withUpstreams(t, fakeUpstream{reply: func(m *dns.Msg) *dns.Msg {
			r := says("A 192.0.2.7")(m)
			for range 100 {
				r.Answer = append(r.Answer, r.Answer[0])
			}
			return r
		}})
		q := &query{raw: packQuery(t, "www.example.com."), client: addr(inDefault), network: "udp"}
		q.read()
		var m dns.Msg
		raw := f.forward(t.Context(), q)
		if err := m.Unpack(raw); err != nil || len(raw) > dns.MinMsgSize || !m.Truncated {
			t.Errorf("%d bytes, truncated %v, error %v", len(raw), m.Truncated, err)
		}
	})
}

// TestPipelinedQueries: a query that waits for the upstream does not delay the next one of its
// TCP connection.
func TestPipelinedQueries(t *testing.T) {
	b, _, _ := stalledUpstream(t)
	c, err := (&dns.Client{Net: "tcp", Dialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(inDefault)}}}).Dial(b.at)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.SetDeadline(time.Now().Add(wait.Timeout)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"stalled.example.com.", "www.example.com."} {
		if _, err := c.Write(packQuery(t, name)); err != nil {
			t.Fatal(err)
		}
	}
	if m, err := c.ReadMsg(); err != nil || m.Question[0].Name != "www.example.com." {
		t.Errorf("%v %v", m, err)
	}
}
