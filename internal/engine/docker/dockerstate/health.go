package dockerstate

import (
	"context"
	"encoding/json"
	"strings"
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
	api     *API
	changed func()
	asked   chan struct{}

	mu      sync.Mutex      // guards the block
	healthy map[string]bool // by id; nil before the first answer
	// resumed are the containers that were healthy when dockerd stopped, with that time. With live-restore they
	// go on running, and dockerd calls them "starting" until their next check.
	resumed  map[string]time.Time
	paused   map[string]bool
	err      error     // of the last attempt
	lastCall time.Time // of Health
	newest   time.Time // the latest start that Health was asked about
}

// NewHealthWatcher returns a watcher for the dockerd at a socket. It calls changed, which must not
// block, when a result may have changed.
func NewHealthWatcher(socket string, changed func()) *HealthWatcher {
	return &HealthWatcher{api: NewAPI(socket), changed: changed, asked: make(chan struct{}, 1), resumed: map[string]time.Time{}}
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
	case w.healthy[id], started.Before(w.resumed[id]), w.healthy == nil && w.err != nil:
		return Healthy
	case w.healthy == nil:
		return HealthUnknown
	}
	return Unhealthy
}

// Paused reports whether a container is paused. It does not block.
func (w *HealthWatcher) Paused(id string) bool {
	chans.Notify(w.asked)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.paused[id]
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
		pid := w.api.DaemonPID()
		err := w.follow(ctx)
		w.mu.Lock()
		w.err = err
		answered := w.healthy != nil
		for id := range w.healthy {
			w.resumed[id] = time.Now()
		}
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

// daemonIsBack reports whether dockerd runs, after the connection to the one with this pid was lost.
func (w *HealthWatcher) daemonIsBack(pid string, lost time.Time) bool {
	now := w.api.DaemonPID()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.newest.After(lost) || now != "" && (now != pid || time.Since(lost) > maxShutdown)
}

// follow lists the running containers, and applies the events since before that until the stream ends.
// It must not list again for an event: those of a shutdown come when only docker.socket still listens.
func (w *HealthWatcher) follow(ctx context.Context) error {
	return w.api.stream(ctx, "/events", `{"type":["container"],"event":["health_status","die","pause","unpause"]}`, func(events *json.Decoder) error {
		if err := w.api.stream(ctx, "/containers/json", `{"status":["running","paused"]}`, w.store); err != nil {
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
			w.apply(event.Actor.ID, event.Action)
			w.changed()
		}
	})
}

// apply takes an event. A container that was healthy before a pause counts as healthy after it.
func (w *HealthWatcher) apply(id, action string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch action {
	case "pause":
		w.paused[id] = true
	case "unpause":
		delete(w.paused, id)
	case "health_status: healthy":
		w.healthy[id] = true
	default:
		delete(w.healthy, id)
		delete(w.resumed, id)
		delete(w.paused, id)
	}
}

// store reads a listing of the running containers.
func (w *HealthWatcher) store(body *json.Decoder) error {
	var list []struct{ ID, State, Status string }
	if err := body.Decode(&list); err != nil {
		return err
	}
	defer w.changed()
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.resumed
	w.healthy, w.paused, w.resumed = map[string]bool{}, map[string]bool{}, map[string]time.Time{}
	for _, c := range list {
		switch {
		case c.State == "paused":
			w.paused[c.ID] = true
		case strings.HasSuffix(c.Status, "(healthy)"):
			w.healthy[c.ID] = true
		case strings.HasSuffix(c.Status, "starting)"):
			w.resumed[c.ID] = before[c.ID]
		}
	}
	return nil
}
