package candidates

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

var addrPort = netip.MustParseAddrPort

func TestBook(t *testing.T) {
	t.Parallel()
	const id = ipam.NodeID("n")
	path := filepath.Join(t.TempDir(), "book")
	b, err := OpenBook(path)
	if err != nil {
		t.Fatal(err)
	}
	want := func(listed []string, list string) {
		t.Helper()
		if got := strings.Join(b.List(id, listed), " "); got != list {
			t.Errorf("candidates %q, want %q", got, list)
		}
	}
	listed := []string{"10.0.0.1:1"}
	b.Announced(id, []string{"10.0.0.1:1", "no address", "vps:1"})
	b.Typed(id, "127.0.0.1:2", true)
	b.Observed(id, addrPort("192.0.2.3:1"))
	want(listed, "10.0.0.1:1 vps:1 127.0.0.1:2 192.0.2.3:1")
	b.Worked(id, addrPort("192.0.2.4:1"), listed)
	b.Resolved(id, []netip.AddrPort{addrPort("192.0.2.5:1")})
	if got := fmt.Sprint(b.IPs(id, listed)); got != "[192.0.2.4 10.0.0.1 192.0.2.3 192.0.2.5]" {
		t.Errorf("endpoints %s", got)
	}

	if err := b.Save(); err != nil {
		t.Fatal(err)
	}
	if b, err = OpenBook(path); err != nil {
		t.Fatal(err)
	}
	want(listed, "192.0.2.4:1 10.0.0.1:1 vps:1 127.0.0.1:2 192.0.2.3:1")
	want([]string{"10.0.0.9:1"}, "10.0.0.9:1 10.0.0.1:1 vps:1 127.0.0.1:2 192.0.2.3:1 192.0.2.4:1") // the node has moved

	var many []string
	for i := range 20 {
		many = append(many, fmt.Sprintf("own%d:1", i))
		b.Typed(id, fmt.Sprintf("typed%d:1", i), true)
	}
	b.Announced(id, many)
	if got := b.List(id, nil); len(got) != MaxOwn+MaxTyped+2 || b.TypedServers()[id] != "typed19:1" {
		t.Errorf("after many addresses: %q, %q", got, b.TypedServers())
	}
	b.Forget(func(ipam.NodeID) bool { return true })
	want(nil, "")

	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err = OpenBook(path); err == nil {
		t.Error("a damaged file is not reported")
	}
	want(listed, "10.0.0.1:1")
}

type fakeConn struct {
	net.Conn
	name   string
	closed bool
}

func (c *fakeConn) Close() error { c.closed = true; return nil }

func TestRace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		errWrong, errFinal := errors.New("wrong"), errors.New("final")
		silent := func(ctx context.Context, _ func()) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }
		fails := func(err error) Attempt { return func(context.Context, func()) (net.Conn, error) { return nil, err } }
		answers := func(c *fakeConn, after time.Duration) Attempt {
			return func(_ context.Context, connected func()) (net.Conn, error) {
				connected()
				time.Sleep(after)
				return c, nil
			}
		}
		race := func(attempts ...Attempt) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			return Race(ctx, attempts, func(err error) bool { return errors.Is(err, errFinal) })
		}
		good, slow := &fakeConn{name: "good"}, &fakeConn{name: "slow"}
		if c, err := race(append(slices.Repeat([]Attempt{silent}, 11), fails(errWrong), answers(good, 0))...); c != good {
			t.Errorf("the last of many: %v, %v", c, err)
		}
		if c, _ := race(answers(slow, 2*stagger), answers(good, 0)); c != slow {
			t.Error("a handshake under way had no head start")
		}
		if c, _ := race(answers(slow, time.Second), answers(good, 0)); c != good || !slow.closed || good.closed {
			t.Errorf("winner %v, loser closed: %t", c, slow.closed)
		}
		if _, err := race(silent, fails(errFinal), answers(good, 0)); !errors.Is(err, errFinal) {
			t.Errorf("a final error: %v", err)
		}
		if _, err := race(silent, fails(errWrong)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("not the first attempt's error: %v", err)
		}
	})
}
