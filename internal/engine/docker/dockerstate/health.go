package dockerstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// Health is the result of a container's health check.
type Health uint8

const (
	// Healthy is also the result while Docker's API cannot be reached: see HealthWatcher.Err.
	Healthy Health = iota
	// Unhealthy includes Docker's "starting".
	Unhealthy
	// HealthUnknown: Docker has not answered yet.
	HealthUnknown
)

const (
	healthRetry = time.Second
	// maxShutdown is how long dockerd may take to stop after it has closed its API.
	maxShutdown = 2 * time.Minute
)

// HealthWatcher follows the health checks of Docker's containers through Docker's API, because
// dockerd keeps their results in memory. It connects only once Health has been called.
type HealthWatcher struct {
	socket  string
	client  *http.Client
	changed func()
	asked   chan struct{}

	mu       sync.Mutex      // guards the block
	healthy  map[string]bool // by id; nil before the first answer
	err      error           // of the last attempt
	lastCall time.Time       // of Health
	newest   time.Time       // the latest start that Health was asked about
}

// NewHealthWatcher returns a watcher for the dockerd at a socket. It calls changed, which must not
// block, when a result may have changed.
func NewHealthWatcher(socket string, changed func()) *HealthWatcher {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return &HealthWatcher{socket: socket, client: client, changed: changed, asked: make(chan struct{}, 1)}
}

// Health returns the health of a running container that has a health check. It does not block.
func (w *HealthWatcher) Health(id string, started time.Time) Health {
	chans.Notify(w.asked)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lastCall = time.Now(); started.After(w.newest) {
		w.newest = started
	}
	switch {
	case w.healthy[id], w.healthy == nil && w.err != nil:
		return Healthy
	case w.healthy == nil:
		return HealthUnknown
	}
	return Unhealthy
}

// Err says why health checks are ignored, nil if they are not, or if nobody has asked for one lately.
func (w *HealthWatcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.healthy != nil || time.Since(w.lastCall) > 5*healthRetry {
		return nil
	}
	return w.err
}

// Run works until ctx ends. While dockerd restarts, the last results stay.
func (w *HealthWatcher) Run(ctx context.Context) error {
	for chans.Wait(ctx, w.asked) {
		pid := w.daemonPID()
		err := w.follow(ctx)
		w.mu.Lock()
		w.err = err
		answered := w.healthy != nil
		w.mu.Unlock()
		w.changed()
		for lost := time.Now(); chans.Sleep(ctx, healthRetry); {
			if !answered || w.daemonIsBack(pid, lost) {
				break
			}
		}
	}
	return nil
}

// daemonIsBack reports whether dockerd runs, after the connection to the one with this pid was
// lost. Dialling is no way to find out: through docker.socket it would undo `systemctl stop docker`.
func (w *HealthWatcher) daemonIsBack(pid string, lost time.Time) bool {
	now := w.daemonPID()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newest.After(lost) || now != "" && (now != pid || time.Since(lost) > maxShutdown)
}

// daemonPID returns the text of dockerd's pid file, "" if it is not beside the socket.
func (w *HealthWatcher) daemonPID() string {
	text, _ := os.ReadFile(filepath.Join(filepath.Dir(w.socket), "docker.pid")) // none while dockerd is stopped
	return string(text)
}

// follow lists the healthy containers, and applies the events since before that until the stream ends.
// It must not list again for an event: those of a shutdown come when only docker.socket still listens.
func (w *HealthWatcher) follow(ctx context.Context) error {
	return w.get(ctx, "/events", `{"type":["container"],"event":["health_status","die"]}`, func(events *json.Decoder) error {
		if err := w.get(ctx, "/containers/json", `{"health":["healthy"],"status":["running"]}`, w.store); err != nil {
			return err
		}
		for {
			var event struct {
				Action string
				Actor  struct{ ID string }
			}
			if err := events.Decode(&event); err != nil {
				return err
			}
			w.mu.Lock()
			if delete(w.healthy, event.Actor.ID); event.Action == "health_status: healthy" {
				w.healthy[event.Actor.ID] = true
			}
			w.mu.Unlock()
			w.changed()
		}
	})
}

// store reads a listing of the healthy containers.
func (w *HealthWatcher) store(body *json.Decoder) error {
	var list []struct{ ID string }
	if err := body.Decode(&list); err != nil {
		return err
	}
	healthy := make(map[string]bool, len(list))
	for _, c := range list {
		healthy[c.ID] = true
	}
	w.mu.Lock()
	w.healthy = healthy
	w.mu.Unlock()
	w.changed()
	return nil
}

// get calls the API in dockerd's own version, and hands the body to read.
func (w *HealthWatcher) get(ctx context.Context, path, filters string, read func(*json.Decoder) error) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+path+"?filters="+url.QueryEscape(filters), nil)
	if err != nil {
		return err
	}
	resp, err := w.client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err // without the URL
	}
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s at %s: %s", path, w.socket, resp.Status)
	}
	return read(json.NewDecoder(resp.Body))
}
