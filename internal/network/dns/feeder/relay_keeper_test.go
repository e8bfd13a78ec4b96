package feeder

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/testx/wait"
)

// mockRelayServer serves control.PathRelay with the handler, and returns its socket. It asks for no TCP sockets.
func mockRelayServer(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle(control.PathRelay, handler)
	mux.HandleFunc(control.PathRelayTCP, func(http.ResponseWriter, *http.Request) {})
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	server.Start()
	t.Cleanup(server.Close)
	return socket
}

// TestHandoverIsRetried checks that the RelayKeeper retries a request that timed out, both after Set and after Resend.
func TestHandoverIsRetried(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	socket := mockRelayServer(t, func(http.ResponseWriter, *http.Request) {
		if requests.Add(1)%2 == 1 {
			<-t.Context().Done()
		}
	})
	k := NewRelayKeeper(socket, slog.New(slog.DiscardHandler))
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = k.Run(t.Context()) }) // Run always returns nil
	t.Cleanup(tasks.Wait)
	awaitRequests := func(want int32) {
		wait.Until(t, "the handover is repeated", func() error {
			if got := requests.Load(); got < want {
				return fmt.Errorf("%d requests, want %d", got, want)
			}
			return nil
		})
	}
	if err := k.Set(t.Context(), control.Relay{Owner: "app"}, os.Getpid(), func() bool { return false }); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Set: %v", err)
	}
	awaitRequests(2)
	k.Resend()
	awaitRequests(4)
}

// TestRefusedHandoverIsRetried checks that Set reports a request that the server refuses, and that the RelayKeeper
// repeats the request.
func TestRefusedHandoverIsRetried(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	socket := mockRelayServer(t, func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	k := NewRelayKeeper(socket, slog.New(slog.DiscardHandler))
	if err := k.Set(t.Context(), control.Relay{Owner: "app"}, os.Getpid(), func() bool { return false }); err == nil {
		t.Error("Set did not report the refusal")
	}
	if err := k.sendUnsent(t.Context()); err != nil || requests.Load() != 2 {
		t.Errorf("after the retry: %d requests, %v; want 2 requests and no error", requests.Load(), err)
	}
}

// TestBurstIsRegisteredTogether uses a server that answers only when the requests of all containers have arrived.
func TestBurstIsRegisteredTogether(t *testing.T) {
	t.Parallel()
	const containers = 8
	var requests atomic.Int32
	allArrived := make(chan struct{})
	socket := mockRelayServer(t, func(_ http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == containers {
			close(allArrived)
		}
		select {
		case <-allArrived:
		case <-t.Context().Done():
		}
	})
	k := NewRelayKeeper(socket, slog.New(slog.DiscardHandler))
	k.AllowSlowServer(wait.Timeout)
	var starts sync.WaitGroup
	for i := range containers {
		starts.Go(func() {
			if err := k.Set(t.Context(), control.Relay{Owner: fmt.Sprint("app", i)}, os.Getpid(), func() bool { return false }); err != nil {
				t.Errorf("container %d: %v", i, err)
			}
		})
	}
	starts.Wait()
}
