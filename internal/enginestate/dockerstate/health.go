package dockerstate

import (
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// Health is the result of a container's health check.
type Health uint8

const (
	// Healthy means that the health check passes or is being ignored. Health checks are ignored if every attempt to
	// reach dockerd has failed, because no results are available then. Follower.HealthErr reports that failure.
	Healthy Health = iota
	// Unhealthy means that Docker reports the container as "unhealthy" or as still "starting".
	Unhealthy
	// HealthUnknown means that Docker has not answered yet.
	HealthUnknown
)

// healthCache is the part of a Follower that tracks the containers' health checks. It is filled from Docker's API,
// because dockerd keeps the results in memory. While dockerd restarts, it keeps the last known results.
type healthCache struct {
	onChange func()
	asked    chan struct{} // signalled by each call of Health and Paused
	wasAsked atomic.Bool

	mu      sync.Mutex      // guards the fields below
	healthy map[string]bool // keyed by container ID; nil until dockerd first answers
	// `resumed` keeps healthy containers marked as healthy across a dockerd restart. With live-restore they keep
	// running, but the new dockerd reports "starting" until their next check. The key is the container ID, and the
	// value is the time when dockerd stopped.
	resumed  map[string]time.Time
	paused   map[string]bool
	exits    exitLog
	err      error     // why the last connection to dockerd has ended, or was not attempted
	lastCall time.Time // when Health was last called
	newest   time.Time // the latest container start time that was passed to Health
}

func newHealthCache(onChange func()) *healthCache {
	return &healthCache{onChange: onChange, asked: make(chan struct{}, 1), resumed: map[string]time.Time{}, exits: exitLog{}}
}

// ask makes the Follower connect, and report changes.
func (c *healthCache) ask() {
	c.wasAsked.Store(true)
	chans.Notify(c.asked)
}

func (c *healthCache) changed() {
	if c.wasAsked.Load() {
		c.onChange()
	}
}

// Health returns the health of a running container that has a health check. It does not block.
func (c *healthCache) Health(id string, started time.Time) Health {
	c.ask()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastCall = time.Now()
	if started.After(c.newest) {
		c.newest = started
	}
	switch {
	case c.healthy[id], started.Before(c.resumed[id]), c.healthy == nil && c.err != nil:
		return Healthy
	case c.healthy == nil:
		return HealthUnknown
	}
	return Unhealthy
}

// Paused reports whether a container is paused. It does not block.
func (c *healthCache) Paused(id string) bool {
	c.ask()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paused[id]
}

// ExitedByItself reports whether the container exited without being asked to stop. Only exits after the given start
// time count. An exit is missed if the follower was disconnected from dockerd at the time. ExitedByItself does not
// block.
func (c *healthCache) ExitedByItself(id string, started time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.exits[id].ownExit.After(started)
}

// HealthErr explains why health checks are being ignored, or returns nil. It returns the last connection error if both of
// these conditions hold:
//   - The follower has never reached dockerd.
//   - Health was called in the last few seconds, which shows that the results are still needed.
func (c *healthCache) HealthErr() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.healthy != nil || time.Since(c.lastCall) > 5*reconnectInterval {
		return nil
	}
	return c.err
}

// setErr records why the Follower is not connected. Only the first failure can change a result of Health.
func (c *healthCache) setErr(err error) {
	c.mu.Lock()
	isFirst := c.err == nil
	c.err = err
	c.mu.Unlock()
	if isFirst {
		c.changed()
	}
}

// disconnect notes which containers were healthy when the event stream ended.
func (c *healthCache) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.healthy {
		c.resumed[id] = time.Now()
	}
}

// startedAfter reports whether Health was called for a container that has started after t.
func (c *healthCache) startedAfter(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest.After(t)
}

// apply updates a container's state for one Docker event, and reports a change of its health or its pause.
func (c *healthCache) apply(event containerEvent) {
	if c.update(event) {
		c.changed()
	}
}

// update is apply without the callback.
//
// dockerd marks a container as unhealthy whenever it stops the container's checks, and sends no health_status event for
// that. It does so at a pause and at an exit. The next such event therefore comes with the first check that passes.
func (c *healthCache) update(event containerEvent) (concernsHealth bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exits.apply(event)
	id, action := event.Actor.ID, event.Action
	switch {
	case action == "pause":
		c.paused[id] = true
	case action == "unpause", action == "die":
		delete(c.paused, id)
	case !strings.HasPrefix(action, "health_status"):
		return false
	}
	delete(c.resumed, id)
	delete(c.healthy, id)
	if action == "health_status: healthy" {
		c.healthy[id] = true
	}
	return true
}

// store decodes dockerd's list of containers, and replaces the cached health and pause states.
func (c *healthCache) store(body *json.Decoder) error {
	var list []struct{ ID, State, Status string }
	if err := body.Decode(&list); err != nil {
		return err
	}
	defer c.changed()
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.resumed
	c.healthy, c.paused, c.resumed = map[string]bool{}, map[string]bool{}, map[string]time.Time{}
	for _, l := range list {
		switch {
		case l.State == "paused":
			c.paused[l.ID] = true
		case strings.HasSuffix(l.Status, "(healthy)"):
			c.healthy[l.ID] = true
		case strings.HasSuffix(l.Status, "starting)"):
			c.resumed[l.ID] = before[l.ID]
		}
	}
	return nil
}
