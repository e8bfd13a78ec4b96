package dockerstate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/testx/wait"
)

// mockDaemon returns a Follower of a running mock of dockerd. The mock streams the events, and lists no health checks. It
// passes all other requests for containers to handle.
func mockDaemon(t *testing.T, events <-chan string, listChanged func(), handle http.HandlerFunc) *Follower {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "{}") })
	mux.HandleFunc("/containers/", func(w http.ResponseWriter, r *http.Request) {
		if isHealthListing(r) {
			fmt.Fprintln(w, "[]")
		} else {
			handle(w, r)
		}
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		for http.NewResponseController(w).Flush() == nil {
			select {
			case event := <-events:
				fmt.Fprintln(w, event)
			case <-r.Context().Done():
				return
			}
		}
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	w := NewFollower(FollowerConfig{Socket: listener.Addr().String(), HealthChanged: func() {}, ListChanged: listChanged})
	writePID(t, w, "1")
	runFollower(t, w)
	return w
}

// lateConn imitates a busy machine, on which a thread continues long after its write has completed.
type lateConn struct{ net.Conn }

func (c lateConn) Write(b []byte) (int, error) {
	defer time.Sleep(200 * time.Millisecond)
	return c.Conn.Write(b)
}

func TestSessionOnBusyMachine(t *testing.T) {
	t.Parallel()
	w := mockDaemon(t, nil, func() {}, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "[]") })
	dial := w.api.dial
	w.api.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := dial(ctx, "", "")
		return lateConn{conn}, err
	}
	for i := range 3 {
		if _, err := listWhenAnswered(t.Context(), w); err != nil {
			t.Fatalf("listing %d: %v", i, err)
		}
	}
}

func TestSessionCallIsCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w := mockDaemon(t, nil, func() {}, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	if _, err := listWhenAnswered(ctx, w); !errors.Is(err, context.Canceled) || errors.Is(err, errSessionEnded) {
		t.Errorf("got %v, want only the context's error", err)
	}
}

// TestSessionListsPause uses a dockerd that updates its listing as late as it can: when an inspection gets the
// container's lock.
func TestSessionListsPause(t *testing.T) {
	t.Parallel()
	var actual, listed atomic.Value
	listed.Store("running")
	events, changed := make(chan string), make(chan struct{}, 1)
	w := mockDaemon(t, events, func() { chans.Notify(changed) }, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/containers/json":
			fmt.Fprintf(w, `[{"Id":"web","State":%q}]`, listed.Load())
		case "/containers/web/json":
			listed.Store(actual.Load())
			fmt.Fprint(w, "{}")
		default:
			http.NotFound(w, r)
		}
	})
	if _, err := listWhenAnswered(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	hasNoted := func(id string) bool {
		w.session.mu.Lock()
		defer w.session.mu.Unlock()
		return w.session.pauses[id]
	}
	for _, step := range []struct{ action, id, want string }{{"pause", "web", "paused"}, {"unpause", "web", "running"}, {"pause", "removed", "running"}} {
		actual.Store(step.want)
		events <- fmt.Sprintf(`{"Action":%q,"Actor":{"ID":%q}}`, step.action, step.id)
		for !hasNoted(step.id) { // A late subscription causes a callback too.
			<-changed
		}
		if list, _, err := w.List(t.Context()); err != nil || list[0].State != step.want {
			t.Errorf("after the %s of %s: %+v: %v", step.action, step.id, list, err)
		}
	}
}

// TestEventsOutlastListings imitates dockerd's shutdown, which closes the connection for listings while containers still
// exit.
func TestEventsOutlastListings(t *testing.T) {
	t.Parallel()
	var listings atomic.Int32
	events := make(chan string)
	w := mockDaemon(t, events, func() {}, func(http.ResponseWriter, *http.Request) {
		listings.Add(1)
		panic(http.ErrAbortHandler)
	})
	if _, err := listWhenAnswered(t.Context(), w); !errors.Is(err, errSessionEnded) {
		t.Fatalf("got %v, want a closed connection", err)
	}
	events <- `{"Action":"pause","Actor":{"ID":"web"}}`
	wait.Until(t, "the event arrives", func() error {
		if !w.Paused("web") {
			return errors.New("web is not paused")
		}
		return nil
	})
	if _, _, err := w.List(t.Context()); !errors.Is(err, ErrStopped) || listings.Load() != 1 {
		t.Errorf("after %d listings: got %v, want ErrStopped without a second listing", listings.Load(), err)
	}
}
