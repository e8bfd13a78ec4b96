package feeder

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// serveRaw serves a loopback port until the test ends. It reads each connection's request, and then calls answer.
func serveRaw(t *testing.T, answer func(net.Conn, *http.Request)) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	t.Cleanup(func() { _ = l.Close() })
	tasks.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() {
				defer conn.Close()
				if request, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					answer(conn, request)
				}
			})
		}
	})
	return netip.MustParseAddrPort(l.Addr().String())
}

// send answers with first. If more is set, it then repeats more with the given pause until the client has gone.
func send(first, more string, pause time.Duration) func(net.Conn, *http.Request) {
	repeated := []byte(more)
	return func(conn net.Conn, _ *http.Request) {
		_, err := io.WriteString(conn, first)
		for err == nil && more != "" {
			time.Sleep(pause)
			_, err = conn.Write(repeated)
		}
	}
}

// staySilent keeps the connection open until the client has gone.
func staySilent(conn net.Conn, _ *http.Request) { _, _ = io.Copy(io.Discard, conn) }

const statusOK = "HTTP/1.1 200 OK\r\n"

func TestHTTPProbe(t *testing.T) {
	t.Parallel()
	const timedOut = "gets no answer within 1s"
	for _, tt := range []struct {
		name    string
		answer  func(net.Conn, *http.Request)
		failure string
	}{
		{"200", send(statusOK+"Content-Length: 2\r\n\r\nok", "", 0), ""},
		{"399 of HTTP/1.0, with bare line feeds", send("HTTP/1.0 399\n\n", "", 0), ""},
		{"redirect to a closed port", send("HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\n\r\n", "", 0), ""},
		{"400", send("HTTP/1.1 400 Bad Request\r\n\r\n", "", 0), "returns status 400"},
		{"503 after early hints", send("HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 503 No\r\n\r\n", "", 0), "returns status 503"},
		{"101", send("HTTP/1.1 101 Switching Protocols\r\n\r\n", "", 0), "returns status 101"},
		{"field that fills the buffer", send("HTTP/1.1 103 x\r\n"+strings.Repeat("a", probeBuffer)+"\r\n\r\n"+statusOK+"\r\n", "", 0), ""},
		{"endless body", send(statusOK+"\r\n", strings.Repeat("a", 4096), 0), ""},
		{"slow body", send(statusOK+"\r\n", "a", 20*time.Millisecond), ""},
		{"endless header", send(statusOK, strings.Repeat("a: b\r\n", 512), 0), "gets a header of more than 64 KiB"},
		{"slow header", send(statusOK, "a", 20*time.Millisecond), timedOut},
		{"silence", staySilent, timedOut},
		{"another protocol", send("SSH-2.0-OpenSSH\r\n", "", 0), "gets an answer that is not plain HTTP/1"},
		{"nothing", send("", "", 0), "is closed without an answer"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			at := serveRaw(t, func(conn net.Conn, r *http.Request) {
				if r.Method != http.MethodGet || r.RequestURI != "/healthz?a=%20" || r.Host != conn.LocalAddr().String() {
					t.Errorf("the request is %s %s for %s", r.Method, r.RequestURI, r.Host)
				}
				tt.answer(conn, r)
			})
			want := probeResult{isMiss: tt.failure == timedOut}
			if tt.failure != "" {
				want.failure = fmt.Sprintf("GET /healthz?a=%%20 at port %d %s", at.Port(), tt.failure)
			}
			p := newProber(nil)
			defer p.wait()
			got := p.probeOnce(t.Context(), at, "/healthz?a=%20")
			if got.isMiss { // As in the prober, only a second miss counts.
				got = p.probeOnce(t.Context(), at, "/healthz?a=%20")
			}
			if got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func manyTargets(n int, at netip.AddrPort, path string) map[target]probeSpec {
	targets := map[target]probeSpec{}
	for i := range n {
		targets[target{ownerOf(fmt.Sprint("c", i)), at}] = probeSpec{attached: true, path: path}
	}
	return targets
}

// TestSilentTargetsDelayNoOtherProbe runs a thousand real probes that all wait for their timeouts.
func TestSilentTargetsDelayNoOtherProbe(t *testing.T) {
	const silent = 1000
	var passes atomic.Bool
	healthy := target{ownerOf("healthy"), serveRaw(t, func(conn net.Conn, r *http.Request) {
		if passes.Load() {
			send(statusOK+"\r\n", "", 0)(conn, r)
		}
	})}
	targets := manyTargets(silent, serveRaw(t, staySilent), "/")
	targets[healthy] = probeSpec{attached: true, path: "/"}

	a := NewAnnouncer(AnnouncerConfig{})
	p := newProber(a.setReady)
	ctx, cancel := context.WithCancel(t.Context())
	defer p.wait()
	defer cancel()
	p.update(ctx, targets)
	for _, want := range []bool{false, true, false} {
		passes.Store(want)
		wait.Until(t, fmt.Sprint("ready is ", want), func() error {
			a.mu.Lock()
			defer a.mu.Unlock()
			if len(a.ready) <= silent || a.ready[healthy] != want {
				return errors.New("not yet")
			}
			return nil
		})
	}
}

func TestProbeRate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, path, failure string
		targets, perSecond  int
	}{
		{name: "ready TCP", targets: 10, perSecond: 10},
		{name: "unready TCP", failure: "refused", targets: 10, perSecond: 100},
		{name: "unready HTTP", path: "/", failure: "503", targets: 10, perSecond: 10},
		{name: "a thousand TCP", failure: "refused", targets: 1000, perSecond: 1000},
		{name: "a thousand HTTP", path: "/", targets: 1000, perSecond: 1000},
		{name: "two thousand HTTP", path: "/", targets: 2000, perSecond: 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			var sent atomic.Int64
			p := newProber(func(context.Context, target, string) {})
			p.probe = func(context.Context, netip.AddrPort, string) probeResult {
				sent.Add(1)
				return probeResult{failure: tt.failure}
			}
			p.update(t.Context(), manyTargets(tt.targets, netip.AddrPort{}, tt.path))
			time.Sleep(5 * time.Second)
			var total, busiest int
			for range 20 {
				sent.Store(0)
				time.Sleep(100 * time.Millisecond)
				synctest.Wait()
				total, busiest = total+int(sent.Load()), max(busiest, int(sent.Load()))
			}
			if total != 2*tt.perSecond || busiest > 300 {
				t.Errorf("%s: %d probes in two seconds, and up to %d in 100 ms; want %d a second, evenly spread", tt.name, total, busiest, tt.perSecond)
			}
		})
	}
}

func TestOneMissChangesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		miss := probeResult{failure: "timeout", isMiss: true}
		script := []probeResult{{}, miss, {}, miss, miss, {}, {failure: "503"}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var reports []string
		p := newProber(func(_ context.Context, _ target, failure string) { reports = append(reports, failure) })
		p.probe = func(context.Context, netip.AddrPort, string) probeResult {
			next := script[0]
			script = script[1:]
			if len(script) == 0 {
				cancel()
			}
			return next
		}
		p.update(ctx, manyTargets(1, netip.AddrPort{}, "/"))
		p.wait()
		if want := []string{"", "", "timeout", "", "503"}; !slices.Equal(reports, want) {
			t.Errorf("the reports are %q, want %q", reports, want)
		}
	})
}

func TestProberFollowsItsTargets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		paths := make(chan string, 100)
		p := newProber(func(context.Context, target, string) {})
		p.probe = func(_ context.Context, _ netip.AddrPort, path string) probeResult {
			paths <- path
			return probeResult{}
		}
		for _, tt := range []struct {
			spec probeSpec
			want []string
		}{
			{probeSpec{attached: true, suspended: true}, nil},
			{probeSpec{attached: true, path: "/a"}, []string{"/a"}},
			{probeSpec{attached: true, path: "/b"}, []string{"/b"}},
			{probeSpec{path: "/b"}, nil},
		} {
			p.update(t.Context(), map[target]probeSpec{{}: tt.spec})
			time.Sleep(3 * probeInterval)
			synctest.Wait()
			var got []string
			for len(paths) > 0 {
				got = append(got, <-paths)
			}
			if !slices.Equal(slices.Compact(got), tt.want) {
				t.Errorf("%+v: the probes ask for %q", tt.spec, got)
			}
		}
	})
}
