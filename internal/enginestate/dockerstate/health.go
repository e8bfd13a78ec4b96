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
	// Healthy means that the health check passes or is being ignored. Health checks are ignored if every attempt to
	// reach dockerd has failed, because no results are available then. HealthWatcher.Err reports that failure.
	Healthy Health = iota
	// Unhealthy means that Docker reports the container as "unhealthy" or as still "starting".
	Unhealthy
	// HealthUnknown means that Docker has not answered yet.
	HealthUnknown
)

const (
	healthRetry = time.Second
	// maxShutdown is how long dockerd may take to stop after it has closed its API.
	maxShutdown = 2 * time.Minute
)

// HealthWatcher tracks the health checks of Docker's containers. It uses Docker's API, because dockerd keeps the
// results in memory. It does not connect until Health or Paused is called.
type HealthWatcher struct {
	api     *API
	changed func()
	asked   chan struct{}

	mu      sync.Mutex      // guards the fields below
	healthy map[string]bool // keyed by container ID; nil until dockerd first answers
	// `resumed` keeps healthy containers marked as healthy across a dockerd restart. With live-restore they keep
	// running, but the new dockerd reports "starting" until their next check. The key is the container ID, and the
	// value is the time when dockerd stopped.
	resumed  map[string]time.Time
	paused   map[string]bool
	exits    exitLog
	err      error     // the error that ended the last connection to dockerd
	lastCall time.Time // when Health was last called
	newest   time.Time // the latest container start time that was passed to Health
}

// NewHealthWatcher returns a watcher for the dockerd that listens on socket. The watcher runs the callback `changed`
// whenever a container's health or pause state may have changed. The callback must not block.
func NewHealthWatcher(socket string, changed func()) *HealthWatcher {
	return &HealthWatcher{api: NewAPI(socket), changed: changed, asked: make(chan struct{}, 1), resumed: map[string]time.Time{}, exits: exitLog{}}
}

// Health returns the health of a running container that has a health check. It does not block.
func (w *HealthWatcher) Health(id string, started time.Time) Health {
	chans.Notify(w.asked)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastCall = time.Now()
	if started.After(w.newest) {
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

// ExitedByItself reports whether the container exited without being asked to stop. Only exits after the given start
// time count. An exit is missed if the watcher was disconnected from dockerd at the time. ExitedByItself does not
// block.
func (w *HealthWatcher) ExitedByItself(id string, started time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.exits[id].ownExit.After(started)
}

// Err explains why health checks are being ignored, or returns nil. It returns the last connection error if both of
// these conditions hold:
//   - The watcher has never reached dockerd.
//   - Health was called in the last few seconds, which shows that the results are still needed.
func (w *HealthWatcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.healthy != nil || time.Since(w.lastCall) > 5*healthRetry {
		return nil
	}
	return w.err
}

// Run follows dockerd's health events until ctx ends. While dockerd restarts, Health returns the last known results.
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

// daemonIsBack reports whether dockerd is running again after a disconnection. `pid` identifies the previous dockerd
// process. `lost` is the time of the disconnection.
func (w *HealthWatcher) daemonIsBack(pid string, lost time.Time) bool {
	now := w.api.DaemonPID()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.newest.After(lost) {
		return true
	}
	shutdownIsOver := now != pid || time.Since(lost) > maxShutdown
	return now != "" && shutdownIsOver
}

// follow keeps the cached container states up to date until dockerd's event stream ends.
//
// Never send a request in response to an event. dockerd may be shutting down, and a new connection would make systemd
// restart it through docker.socket.
func (w *HealthWatcher) follow(ctx context.Context) error {
	return w.api.stream(ctx, "/events", `{"type":["container"],"event":["health_status","die","pause","unpause","kill","stop","destroy"]}`, func(events *json.Decoder) error {
		if err := w.api.stream(ctx, "/containers/json", `{"status":["running","paused"]}`, w.store); err != nil {
			return err
		}
		for {
			var event containerEvent
			if err := events.Decode(&event); err != nil {
				return err
			}
			w.apply(event)
			w.changed()
		}
	})
}

// apply updates a container's state for one Docker event. A container that was healthy before a pause is still healthy
// afterwards.
func (w *HealthWatcher) apply(event containerEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exits.apply(event)
	switch id := event.Actor.ID; event.Action {
	case "kill", "stop", "destroy": // Ignore these events, because "die" reports when a container actually exits.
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

// store decodes dockerd's list of containers, and replaces the cached health and pause states.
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
