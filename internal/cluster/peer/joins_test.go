package peer

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestJoinRequestsAreLimited: requests count, however many one connection carries; those
// that are forgiven do not. What a member passes on counts for the address that it names.
func TestJoinRequestsAreLimited(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	p := start(t, Config{TLS: newStore(t, ca, member(0)), JoinBurst: 3, JoinEvery: time.Hour})
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, _ := netip.ParseAddr(r.Header.Get("From"))
		forgive, err := p.EnterJoin(r.Context(), from)
		switch {
		case errors.Is(err, ErrTooMany):
			w.Write([]byte("too many"))
		case err != nil:
			t.Error(err)
		case r.Header.Get("Right") != "":
			forgive()
		}
	})
	p.HandleJoin(handler)
	p.HandleAPI(handler)
	ask := func(c *http.Client, from, right string) string {
		t.Helper()
		r := must(http.NewRequest("GET", "https://"+p.Addr().String()+"/", nil))
		r.Header.Set("From", from)
		r.Header.Set("Right", right)
		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var b bytes.Buffer
		b.ReadFrom(resp.Body)
		return b.String()
	}
	stranger := JoinClient(newToken(ca), p.Addr().String())
	defer stranger.CloseIdleConnections()
	other := start(t, Config{TLS: newStore(t, ca, member(1))})
	for name, c := range map[string]*http.Client{"a stranger": stranger, "a member": other.HTTPClient(member(0).Node)} {
		for range 10 {
			if got := ask(c, "2001:db8::1", "yes"); got != "" {
				t.Errorf("%s, a right join: %s", name, got)
			}
		}
		for i := range 5 {
			if got := ask(c, "2001:db8::"+string(rune('1'+i)), ""); (got != "") != (i > 2) {
				t.Errorf("%s, wrong join %d: %q", name, i+1, got)
			}
		}
	}
	if got := ask(other.HTTPClient(member(0).Node), "2001:db8:1::1", ""); got != "" {
		t.Errorf("of another address: %s", got)
	}
}

// TestJoinersMakeRoom: who holds many places gives one to another address.
func TestJoinersMakeRoom(t *testing.T) {
	t.Parallel()
	r := &registry{maxJoins: 4, maxJoinsPerIP: 3, conns: map[*conn]struct{}{}}
	began := time.Now()
	add := func(from string, age time.Duration) (*conn, *conn, error) {
		c := &conn{peer: Peer{Protocol: Join, Inbound: true}, from: netip.MustParseAddr(from), since: began.Add(-age), registry: r}
		victim, err := r.add(c)
		return c, victim, err
	}
	var first *conn
	for i := range 3 {
		c, victim, err := add("192.0.2.1", time.Hour-time.Duration(i)*time.Minute)
		if err != nil || victim != nil {
			t.Fatal(victim, err)
		}
		if i == 0 {
			first = c
		}
	}
	if _, _, err := add("192.0.2.1", 0); !errors.Is(err, ErrTooMany) {
		t.Errorf("its fourth: %v", err)
	}
	if _, victim, err := add("192.0.2.2", 0); err != nil || victim != nil {
		t.Errorf("the last place: %v, %v", victim, err)
	}
	if _, victim, err := add("192.0.2.3", 0); err != nil || victim != first {
		t.Errorf("without a place left: %v, %v", victim, err)
	}
}

// TestJoinHeaderLimit: a stranger's header is small.
func TestJoinHeaderLimit(t *testing.T) {
	t.Parallel()
	ca := newCA(clusterA)
	p := start(t, Config{TLS: newStore(t, ca, member(0))})
	p.HandleJoin(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%d bytes of header arrived", len(r.Header.Get("X")))
	}))
	c := JoinClient(newToken(ca), p.Addr().String())
	defer c.CloseIdleConnections()
	r := must(http.NewRequest("GET", "https://x/", nil))
	r.Header.Set("X", strings.Repeat("x", 4*maxJoinHeader))
	if resp, err := c.Do(r); err == nil {
		if resp.Body.Close(); resp.StatusCode == http.StatusOK {
			t.Error("it was taken")
		}
	}
}

// TestJoinerOf checks that the dial-back gets the joiner's whole address, although the limits count IPv6 by /64.
func TestJoinerOf(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"2001:db8::5":      "2001:db8::5",
		"::ffff:192.0.2.1": "192.0.2.1",
		"fe80::5%eth0":     "fe80::5",
	} {
		c := newConn(nil, &fakeConn{from: source}, Peer{Protocol: Join}, &registry{})
		if got := JoinerOf(context.WithValue(t.Context(), callerKey{}, c)); got.String() != want {
			t.Errorf("the joiner at %s is dialled at %s, want %s", source, got, want)
		}
	}
}
