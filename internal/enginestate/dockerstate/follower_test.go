package dockerstate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/testx/wait"
)

// writePID writes the pid file of the dockerd that w follows. An empty pid means that dockerd is stopped.
func writePID(t *testing.T, w *Follower, pid string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(filepath.Dir(w.api.socket), "docker.pid"), []byte(pid), 0o600); err != nil {
		t.Fatal(err)
	}
}

// runFollower runs w until the test ends.
func runFollower(t *testing.T, w *Follower) {
	done := make(chan error)
	go func() { done <- w.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// listWhenAnswered is List for a busy machine, on which the subscription may take longer than List waits.
func listWhenAnswered(ctx context.Context, w *Follower) ([]Listed, error) {
	for {
		all, _, err := w.List(ctx)
		if !errors.Is(err, errSessionPending) || !chans.Sleep(ctx, 10*time.Millisecond) {
			return all, err
		}
	}
}

func isHealthListing(r *http.Request) bool {
	return r.URL.Path == "/containers/json" && strings.Contains(r.URL.RawQuery, "status")
}

// TestFollowerNeverStartsDockerd checks that neither reader connects to a stopped or stopping dockerd. With systemd's
// socket activation, any connection would start dockerd again.
func TestFollowerNeverStartsDockerd(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	var connections, healthListings atomic.Int64
	dockerd := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answers := map[string]string{"/info": `{"DockerRootDir":"/data"}`, "/containers/json": "[" + strings.Repeat(" ", 1<<16) + "]"}
		if isHealthListing(r) {
			answers[r.URL.Path] = fmt.Sprintf(`[{"Id":"%d","State":"paused"}]`, healthListings.Add(1))
		}
		_, _ = io.WriteString(w, answers[r.URL.Path]+"\n") // A failed write shows up as an error in the client.
		_ = http.NewResponseController(w).Flush()
		if r.URL.Path == "/events" {
			<-r.Context().Done()
		}
	})}}
	dockerd.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	dockerd.Start()
	t.Cleanup(dockerd.Close)
	started := time.Now()
	w := NewFollower(FollowerConfig{Socket: l.Addr().String(), HealthChanged: func() {}, ListChanged: func() {}})
	writePID(t, w, "")
	runFollower(t, w)

	// A session connects three times: for the events, for the first health checks, and for all listings.
	const perSession = 3
	staysAway := func(step string, sessions int64) {
		t.Helper()
		for end := time.Now().Add(3 * reconnectInterval / 2); time.Now().Before(end); time.Sleep(reconnectInterval / 10) {
			w.Health("web", started)
			if _, _, err := w.List(t.Context()); err == nil || connections.Load() != sessions*perSession {
				t.Fatalf("%s: %d connections: %v", step, connections.Load(), err)
			}
		}
		if _, _, err := w.List(t.Context()); !errors.Is(err, ErrStopped) {
			t.Fatalf("%s: got %v, want ErrStopped", step, err)
		}
	}
	follows := func(step string, sessions int64) {
		t.Helper()
		for range 50 {
			if _, err := listWhenAnswered(t.Context(), w); err != nil {
				t.Fatalf("%s: %v", step, err)
			}
		}
		wait.Until(t, step+": the health checks are listed", func() error {
			if !w.Paused(fmt.Sprint(sessions)) {
				return errors.New("the follower does not know this dockerd's paused container")
			}
			return nil
		})
		if got := connections.Load(); got != sessions*perSession {
			t.Fatalf("%s: %d connections, want %d", step, got, sessions*perSession)
		}
	}

	staysAway("stopped", 0)
	if health, err := w.Health("web", started), w.HealthErr(); health != Healthy || !errors.Is(err, ErrStopped) {
		t.Errorf("stopped: health %d, %v; want the check to be ignored, with ErrStopped", health, err)
	}
	writePID(t, w, "1")
	follows("started", 1)
	dockerd.CloseClientConnections()
	staysAway("stopping", 1)
	writePID(t, w, "2")
	follows("restarted", 2)

	dockerd.CloseClientConnections()
	staysAway("only the connection was lost", 2)
	w.Health("new", time.Now())
	if _, err := listWhenAnswered(t.Context(), w); err != nil {
		t.Errorf("a container has started since: %v", err)
	}
}

func TestEventsWakeOnlyTheirReader(t *testing.T) {
	t.Parallel()
	var calls int
	c := newHealthCache(func() { calls++ })
	c.healthy, c.paused = map[string]bool{}, map[string]bool{}
	send := func(actions ...string) {
		for _, action := range actions {
			event := containerEvent{Action: action}
			event.Actor.ID = "web"
			c.apply(event)
		}
	}
	send("health_status: healthy")
	if calls != 0 {
		t.Error("a change is reported although nobody has asked for the health")
	}
	c.Paused("web")
	send("create", "start", "rename", "connect", "disconnect", "kill", "stop")
	if calls != 0 || c.Health("web", time.Now()) != Healthy {
		t.Errorf("events for listings have changed the health, or caused %d calls", calls)
	}
	send("pause", "unpause", "health_status: unhealthy", "die")
	if calls != 4 {
		t.Errorf("%d calls after four changes", calls)
	}
}
