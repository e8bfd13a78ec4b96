package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"stellar.io/stellar/internal/testx/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve starts a server on loopback until the test ends. /slow begins to answer
// at once, and ends when release is closed or its request is over.
func serve(t *testing.T, s Server) (address string, release chan struct{}) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	release = make(chan struct{})
	s.Name = "a test"
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			_ = http.NewResponseController(w).Flush()
			select {
			case <-release:
			case <-r.Context().Done():
			}
		}
		fmt.Fprint(w, "ok")
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String(), release
}

// client is one connection.
type client struct {
	net.Conn
	answers *bufio.Reader
}

func dial(t *testing.T, address, from string) *client {
	t.Helper()
	d := net.Dialer{Timeout: wait.Timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(wait.Timeout))
	return &client{c, bufio.NewReader(c)}
}

func (c *client) send(path string) { fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path) }

// answer returns what came back, and an error for a connection that was closed.
func (c *client) answer() (string, error) {
	r, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return string(body), err
}

func (c *client) ask(path string) (string, error) {
	c.send(path)
	return c.answer()
}

// TestCrowd: who opens connections without end takes only his own, whatever he does
// with them, and nobody loses one on which he is being answered.
func TestCrowd(t *testing.T) {
	const most = 20
	for _, tc := range []struct{ name, sends string }{
		{"silent", ""},
		{"slow", "GET / HTTP/1.1\r\nHo"},
		{"idle after a request", "GET / HTTP/1.1\r\nHost: x\r\n\r\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			address, release := serve(t, Server{Connections: most, Brief: true})
			waits, idle := dial(t, address, "127.0.0.2"), dial(t, address, "127.0.0.3")
			waits.send("/slow")
			if _, err := idle.ask("/"); err != nil {
				t.Fatal(err)
			}
			for range 10 * most {
				c := dial(t, address, "127.0.0.1")
				fmt.Fprint(c, tc.sends)
			}
			if body, err := idle.ask("/"); err != nil || body != "ok" {
				t.Errorf("an idle connection of another: %q, %v", body, err)
			}
			if body, err := dial(t, address, "127.0.0.4").ask("/"); err != nil || body != "ok" {
				t.Errorf("a new connection of another: %q, %v", body, err)
			}
			if body, err := dial(t, address, "127.0.0.1").ask("/"); err != nil || body != "ok" {
				t.Errorf("a new connection of the same: %q, %v", body, err)
			}
			close(release)
			if body, err := waits.answer(); err != nil || body != "ok" {
				t.Errorf("who was being answered: %q, %v", body, err)
			}
		})
	}
}

// TestAllAnswering: where every connection is in use a new one is refused, at once.
func TestAllAnswering(t *testing.T) {
	address, release := serve(t, Server{Connections: 2})
	var busy []*client
	for range 2 {
		c := dial(t, address, "127.0.0.1")
		c.send("/slow")
		if _, err := c.answers.Peek(1); err != nil {
			t.Fatal(err)
		}
		busy = append(busy, c)
	}
	if _, err := dial(t, address, "127.0.0.1").ask("/"); err == nil {
		t.Error("a third connection is served")
	}
	close(release)
	answered := 0
	for _, c := range busy {
		if _, err := c.answer(); err == nil {
			answered++
		}
	}
	if answered == 0 {
		t.Error("nobody was answered")
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	address, _ := serve(t, Server{Connections: 10, Brief: true})
	c := dial(t, address, "127.0.0.1")
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\nX-Long: %s\r\n\r\n", strings.Repeat("x", 2*maxHeader))
	if r, err := http.ReadResponse(c.answers, nil); err != nil || r.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a long header: %v, %v", r, err)
	}
	began := time.Now() // before the dial, which starts the server's timeout
	slow := dial(t, address, "127.0.0.1")
	fmt.Fprint(slow, "GET / HTTP/1.1\r\n")
	if _, err := io.ReadAll(slow.answers); err != nil || time.Since(began) < headerTimeout {
		t.Errorf("half a header: %v after %s", err, time.Since(began))
	}
}

func TestHost(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"": " invalid IP", "Example.COM.:80": "example.com invalid IP", "localhost": "localhost invalid IP",
		"127.0.0.1:9642": " 127.0.0.1", "10.0.0.1": " 10.0.0.1", "[::1]:9642": " ::1", "[fe80::1]": " fe80::1", "127.1": "127.1 invalid IP",
	} {
		name, addr := Host(&http.Request{Host: in})
		if got := name + " " + addr.String(); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
