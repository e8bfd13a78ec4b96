package dockerstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

// TestHealthWatcher uses a mock of Docker's API. TestDockerProject in package integration uses a real dockerd.
func TestHealthWatcher(t *testing.T) {
	t.Parallel()
	dir, started := t.TempDir(), time.Now()
	w := NewFollower(FollowerConfig{Socket: filepath.Join(dir, "d.sock"), HealthChanged: func() {}, ListChanged: func() {}})
	becomes := func(want Health) {
		t.Helper()
		wait.Until(t, "the health follows", func() error {
			if got := w.Health("web", started); got != want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return nil
		})
	}
	becomes(HealthUnknown)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	becomes(Healthy)
	if w.HealthErr() == nil {
		t.Error("no error without a socket")
	}

	var requests atomic.Int32
	events := make(chan string)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path != "/events" {
			// A failed write shows up as an error in the follower.
			_, _ = fmt.Fprint(out, `[{"Id":"db","Status":"Up 1 minute (healthy)"},{"Id":"web","Status":"Up 1 minute (health: starting)"},{"Id":"job","State":"paused"}]`)
			return
		}
		for event := " "; event != "" && r.Context().Err() == nil; {
			_, _ = fmt.Fprint(out, event)
			_ = http.NewResponseController(out).Flush()
			select {
			case event = <-events:
			case <-r.Context().Done():
			}
		}
	}))
	listener, err := net.Listen("unix", filepath.Join(dir, "d.sock"))
	if err := errors.Join(err, server.Listener.Close()); err != nil {
		t.Fatal(err)
	}
	server.Listener = listener
	server.Start()
	defer server.Close()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	writePID(t, w, "41")
	becomes(Unhealthy)
	if w.Health("db", started) != Healthy {
		t.Error("the listed container is not healthy")
	}
	for _, action := range []string{"health_status: unhealthy", "die", ""} {
		events <- `{"Action":"health_status: healthy","Actor":{"ID":"web"}}`
		becomes(Healthy)
		if action != "" {
			events <- `{"Action":"` + action + `","Actor":{"ID":"web"}}`
			becomes(Unhealthy)
		}
	}

	// Simulate a stop of dockerd. The follower must not reconnect, because systemd would then restart dockerd.
	events <- ""
	for end := time.Now().Add(2 * reconnectInterval); time.Now().Before(end); time.Sleep(reconnectInterval / 10) {
		if got := w.Health("web", started); got != Healthy || requests.Load() != 2 || w.HealthErr() != nil {
			t.Fatalf("while dockerd is stopped: health %d, %d requests, %v", got, requests.Load(), w.HealthErr())
		}
	}
	writePID(t, w, "42")
	wait.Until(t, "a container that has started since is not healthy yet", func() error {
		if w.Health("web", time.Now()) != Unhealthy {
			return errors.New("it is healthy")
		}
		return nil
	})
	if w.Health("web", started) != Healthy {
		t.Error("a container that has outlived dockerd has lost its health")
	}
	if !w.Paused("job") || w.Paused("web") {
		t.Error("the listing's paused container is not the only one")
	}
	events <- `{"Action":"unpause","Actor":{"ID":"job"}}{"Action":"pause","Actor":{"ID":"db"}}{"Action":"health_status: unhealthy","Actor":{"ID":"web"}}`
	becomes(Unhealthy)
	if w.Paused("job") || !w.Paused("db") {
		t.Error("the events of pauses have no effect")
	}
}

// TestHealthAfterPause: dockerd sends no event when a pause makes a container unhealthy, and none for the checks that
// fail afterwards.
func TestHealthAfterPause(t *testing.T) {
	t.Parallel()
	const healthy, starting = `[{"Id":"web","Status":"Up (healthy)"}]`, `[{"Id":"web","Status":"Up (health: starting)"}]`
	started := time.Now().Add(-time.Hour)
	for _, tt := range []struct {
		name     string
		listings []string // one for each run of dockerd
		actions  []string
		want     Health
	}{
		{"no check has passed since", []string{healthy}, []string{"pause", "unpause"}, Unhealthy},
		{"a check has passed since", []string{healthy}, []string{"pause", "unpause", "health_status: healthy"}, Healthy},
		{"the listing has missed the pause", []string{healthy}, []string{"unpause"}, Unhealthy},
		{"dockerd has restarted", []string{healthy, starting}, nil, Healthy},
		{"dockerd has restarted before the pause", []string{healthy, starting}, []string{"pause", "unpause"}, Unhealthy},
	} {
		c := newHealthCache(func() {})
		for _, listing := range tt.listings {
			c.disconnect()
			if err := c.store(json.NewDecoder(strings.NewReader(listing))); err != nil {
				t.Fatal(err)
			}
		}
		for _, action := range tt.actions {
			event := containerEvent{Action: action}
			event.Actor.ID = "web"
			c.apply(event)
		}
		if got := c.Health("web", started); got != tt.want || c.Paused("web") {
			t.Errorf("%s: health %d, paused %t; want %d, false", tt.name, got, c.Paused("web"), tt.want)
		}
	}
}
