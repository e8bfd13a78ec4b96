package probe_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

var (
	first  = netip.MustParseAddr("192.0.2.1")
	second = netip.MustParseAddr("192.0.2.2")
)

// never is an interval or timeout that a healthy path must not wait for. A probe that does so ends with its context.
const never = time.Hour

// lost is the timeout of a probe whose packets the test drops.
const lost = 100 * time.Millisecond

// newPath returns a source at the address first, and the host at the address second.
func newPath(t *testing.T) (probe.Source, *testx.NetNS) {
	t.Helper()
	lan := testx.NewLAN(t, 2)
	return probe.In(lan.Hosts[0].FD), lan.Hosts[1]
}

func filterInput(t *testing.T, host *testx.NetNS, rule string) {
	t.Helper()
	host.Run(t, "nft", "flush ruleset; add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c "+rule)
}

// send sends a probe, and compares its outcome and a part of its error.
func send(t *testing.T, from probe.Source, p probe.Probe, want probe.Outcome, says string) probe.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	got := from.Send(ctx, p)
	if got.Outcome != want || got.OK() != (got.Err == nil) || got.Err != nil && !strings.Contains(got.Err.Error(), says) {
		t.Errorf("%+v: got %+v, want outcome %d and %q", p, got, want, says)
	}
	if ctx.Err() != nil {
		t.Errorf("%+v waits for its interval or its timeout", p)
	}
	return got
}

func TestEcho(t *testing.T) {
	t.Parallel()
	source, target := newPath(t)
	echo := probe.Echo{Target: second, Count: 3, Interval: never, Timeout: never}
	if got := send(t, source.From(first), echo, probe.Answered, ""); got.Sent != 3 || len(got.RTTs) != 3 {
		t.Errorf("got %+v", got)
	}
	send(t, source.From(second), echo, probe.NotSent, "send from 192.0.2.2")

	echo.Interval = time.Millisecond
	filterInput(t, target, "icmp type echo-request reject with icmp type admin-prohibited")
	send(t, source, echo, probe.Unreachable, "192.0.2.2 says: administratively prohibited")

	echo.Timeout = lost
	filterInput(t, target, "icmp type echo-request drop")
	if got := send(t, source, echo, probe.Silent, "no answer"); got.Sent != 3 {
		t.Errorf("got %+v", got)
	}
}

func TestEchoExpires(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	lan.Hosts[0].Run(t, "ip", "route", "add", "198.51.100.0/24", "via", second.String())
	lan.Hosts[1].Run(t, "ip", "route", "add", "198.51.100.0/24", "via", "192.0.2.77")
	lan.Hosts[1].Run(t, "sysctl", "-w", "net.ipv4.ip_forward=1")
	echo := probe.Echo{Target: netip.MustParseAddr("198.51.100.1"), TTL: 1, Count: 8, Interval: never, Timeout: never}
	if got := send(t, probe.In(lan.Hosts[0].FD), echo, probe.Answered, ""); got.Sent != 1 {
		t.Errorf("got %+v", got)
	}
}

func TestPathMTU(t *testing.T) {
	t.Parallel()
	source, target := newPath(t)
	sizes := probe.PathMTU{Target: second, Expected: 1500, Tries: 2, Interval: never, Wait: never}
	if got := send(t, source, sizes, probe.Answered, ""); got.MTU != 1500 {
		t.Errorf("got %+v", got)
	}
	sizes.Interval, sizes.Wait = time.Millisecond, lost
	filterInput(t, target, "icmp type echo-request drop")
	send(t, source, sizes, probe.Silent, "no answer")
}

func TestTCP(t *testing.T) {
	t.Parallel()
	source, target := newPath(t)
	stop, err := probe.In(target.FD).Listen(9, false)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	open := netip.AddrPortFrom(second, 9)
	for _, mode := range []probe.TCPMode{probe.Connect, probe.SYNOnly, probe.AwaitClose} {
		send(t, source, probe.TCP{Target: open, Timeout: never, Mode: mode}, probe.Answered, "")
	}
	send(t, source, probe.TCP{Target: netip.AddrPortFrom(second, 10), Timeout: never}, probe.Refused, "connection refused")
	send(t, source.From(second), probe.TCP{Target: open, Timeout: never}, probe.NotSent, "cannot assign")

	filterInput(t, target, "tcp dport 9 reject with icmp type host-unreachable")
	send(t, source, probe.TCP{Target: open, Timeout: never}, probe.Unreachable, "no route to host")

	filterInput(t, target, "tcp dport 9 drop")
	send(t, source, probe.TCP{Target: open, Timeout: lost}, probe.Silent, "no answer")

	filterInput(t, target, "tcp dport 9 tcp flags != syn drop")
	send(t, source, probe.TCP{Target: open, Timeout: never, Mode: probe.SYNOnly}, probe.Answered, "")
	send(t, source, probe.TCP{Target: open, Timeout: 2 * time.Second, Mode: probe.AwaitClose}, probe.Silent, "stalls")
}

// serveDNS answers by UDP for the zone "test.", which has the name "app.test.". It refuses other names, and the lookups
// that are not marked.
func serveDNS(t *testing.T, host *testx.NetNS) {
	t.Helper()
	var conn net.PacketConn
	if err := host.Do(func() (err error) {
		conn, err = net.ListenPacket("udp4", ":53")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		raw, _ := query.Pack()
		reply, q := new(dns.Msg).SetReply(query), query.Question[0]
		switch {
		case q.Name == "test.":
		case !dns.IsSubDomain("test.", q.Name) || !probe.IsLookup(raw):
			reply.Rcode = dns.RcodeRefused
		case q.Name == "app.test.":
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: first.AsSlice()}}
		default:
			reply.Rcode = dns.RcodeNameError
		}
		_ = w.WriteMsg(reply)
	}
	started := make(chan struct{})
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(answer), NotifyStartedFunc: func() { close(started) }}
	go func() { _ = server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = server.Shutdown() })
}

func TestDNS(t *testing.T) {
	t.Parallel()
	source, server := newPath(t)
	send(t, source, probe.DNSServer{Server: second, Zone: "test."}, probe.Refused, "53/udp: connection refused")
	serveDNS(t, server)
	send(t, source, probe.DNSServer{Server: second, Zone: "test."}, probe.Refused, "53/tcp: connection refused")
	send(t, source, probe.DNSServer{Server: second, Zone: "other."}, probe.Refused, "53/udp: the answer is REFUSED")
	send(t, source, probe.DNSRecursion{Server: second}, probe.Refused, "REFUSED")

	lookup := probe.DNSLookup{Servers: []netip.Addr{first, second}, Names: []string{"none.test.", "app.test.", "other."}}
	if got := send(t, source, lookup, probe.Answered, ""); !slices.Equal(got.Addresses, []netip.Addr{first}) || got.Server != second {
		t.Errorf("got %+v", got)
	}
	lookup.Names = lookup.Names[:1]
	if got := send(t, source, lookup, probe.Answered, ""); len(got.Addresses) > 0 {
		t.Errorf("got %+v", got)
	}
}

// A source that is not open must not fall back to the host.
func TestSourceIsNotOpen(t *testing.T) {
	t.Parallel()
	loopback := probe.TCP{Target: netip.MustParseAddrPort("127.0.0.1:0"), Timeout: never}
	send(t, probe.Unavailable(errors.New("the container has ended")), loopback, probe.NotSent, "the container has ended")
	send(t, probe.In(-1), loopback, probe.NotSent, "enter network namespace")
}
