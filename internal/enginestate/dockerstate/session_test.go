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

	"stellar.io/stellar/internal/testx/wait"
)

// mockDaemon returns a client for a mock of dockerd that streams the events, and passes all other requests to handle.
func mockDaemon(t *testing.T, events <-chan string, handle http.HandlerFunc) *API {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", handle)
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
	return NewAPI(listener.Addr().String())
}

// lateConn imitates a busy machine, on which a thread continues long after its write has completed.
type lateConn struct{ net.Conn }

func (c lateConn) Write(b []byte) (int, error) {
	defer time.Sleep(200 * time.Millisecond)
	return c.Conn.Write(b)
}

func TestSessionOnBusyMachine(t *testing.T) {
	t.Parallel()
	api := mockDaemon(t, nil, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "[]") })
	dial := api.dial
	api.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := dial(ctx, "", "")
		return lateConn{conn}, err
	}
	s := api.OpenSession(t.Context(), wait.Timeout, func() {})
	defer s.Close()
	for i := range 3 {
		if _, err := s.List(t.Context()); err != nil {
			t.Fatalf("listing %d: %v", i, err)
		}
	}
}

func TestSessionCallIsCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := mockDaemon(t, nil, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	}).OpenSession(t.Context(), wait.Timeout, func() {})
	defer s.Close()
	if _, err := s.List(ctx); !errors.Is(err, context.Canceled) || errors.Is(err, ErrSessionEnded) {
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
	s := mockDaemon(t, events, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/containers/json":
			fmt.Fprintf(w, `[{"Id":"web","State":%q}]`, listed.Load())
		case "/containers/web/json":
			listed.Store(actual.Load())
			fmt.Fprint(w, "{}")
		default:
			http.NotFound(w, r)
		}
	}).OpenSession(t.Context(), wait.Timeout, func() { changed <- struct{}{} })
	defer s.Close()
	for _, step := range []struct{ action, id, want string }{{"pause", "web", "paused"}, {"unpause", "web", "running"}, {"pause", "removed", "running"}} {
		actual.Store(step.want)
		events <- fmt.Sprintf(`{"Action":%q,"Actor":{"ID":%q}}`, step.action, step.id)
		<-changed
		if list, err := s.List(t.Context()); err != nil || list[0].State != step.want {
			t.Errorf("after the %s of %s: %+v: %v", step.action, step.id, list, err)
		}
	}
}
