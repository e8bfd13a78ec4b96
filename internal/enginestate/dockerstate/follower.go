package dockerstate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

const (
	// reconnectInterval is the time between two attempts to connect for the health checks.
	reconnectInterval = time.Second
	// maxShutdown is how long dockerd may take to stop after it has closed its API.
	maxShutdown = 2 * time.Minute
)

// ErrStopped is returned instead of connecting to a dockerd that is stopped or stopping.
var ErrStopped = errors.New("dockerd does not run")

// FollowerConfig configures a Follower. Both callbacks are required, and must not block.
type FollowerConfig struct {
	Socket string
	// HealthChanged is called when Health or Paused may have a new result, but only once either has been called.
	HealthChanged func()
	// ListChanged is called when List may have a new result. The start of a stopped dockerd causes no call, so retry a
	// List that has failed.
	ListChanged func()
}

// Follower receives dockerd's events over one stream, for two readers: DNS needs the containers' health, and discovery
// lists the containers after each change. The Follower connects only after Health, Paused or List has been called.
//
// The Follower never connects to a stopped or stopping dockerd, because systemd's docker.socket would start it again.
type Follower struct {
	*healthCache
	api         *API
	listChanged func()
	sessions    sync.WaitGroup

	connecting sync.Mutex // serializes connect, and guards the fields below
	session    *session   // the latest session, which may have ended; nil before the first
	created    time.Time
	closed     bool // Run has returned.
}

// NewFollower returns a Follower that has not connected. Call Run.
func NewFollower(cfg FollowerConfig) *Follower {
	return &Follower{healthCache: newHealthCache(cfg.HealthChanged), api: NewAPI(cfg.Socket), listChanged: cfg.ListChanged, created: time.Now()}
}

// Run stays connected while the containers' health is needed. When ctx ends, Run closes the Follower for all readers.
func (f *Follower) Run(ctx context.Context) error {
	defer f.close()
	for chans.Wait(ctx, f.asked) {
		s := f.awaitSession(ctx)
		if s == nil || !chans.Wait(ctx, s.ended) {
			break
		}
		f.setErr(s.err)
		chans.Sleep(ctx, reconnectInterval)
	}
	return nil
}

// awaitSession blocks until the Follower may connect. It returns nil if ctx ends first.
func (f *Follower) awaitSession(ctx context.Context) *session {
	for {
		s, err := f.connect()
		if err == nil {
			return s
		}
		f.setErr(fmt.Errorf("%w at %s", err, f.api.socket))
		if !chans.Sleep(ctx, reconnectInterval) {
			return nil
		}
	}
}

// List returns all of Docker's containers, and the dockerd that has listed them. The containers' pause states are never
// older than the last call of ListChanged. List returns ErrStopped while dockerd is stopped or stopping.
func (f *Follower) List(ctx context.Context) ([]Listed, Daemon, error) {
	s, err := f.connect()
	if err != nil {
		return nil, Daemon{}, err
	}
	return s.list(ctx)
}

// connect returns the open session, or opens one without waiting for dockerd's answer.
func (f *Follower) connect() (*session, error) {
	f.connecting.Lock()
	defer f.connecting.Unlock()
	if f.session != nil && !chans.Closed(f.session.ended) {
		return f.session, nil
	}
	pid := f.api.DaemonPID()
	if f.closed || !f.daemonRuns(pid) {
		return nil, ErrStopped
	}
	ctx, cancel := context.WithCancel(context.Background()) // A session outlives the call that opens it.
	s := newSession(f.api, pid, cancel)
	f.session = s
	f.sessions.Go(func() { s.run(ctx, f.healthCache, f.listChanged) })
	return s, nil
}

// daemonRuns reports whether dockerd is running and not shutting down, given the result of DaemonPID. A shutdown is hard
// to detect, because the pid file exists until its end. The caller holds f.connecting, and no session is open.
func (f *Follower) daemonRuns(pid string) bool {
	last := f.session
	if last == nil {
		return pid != "" || f.startedAfter(f.created)
	}
	if f.startedAfter(last.endedAt) { // Only a running dockerd starts containers.
		return true
	}
	hasClosedAPI := pid == last.pid && errors.Is(last.err, errSessionEnded)
	isStopping := hasClosedAPI && mayBeStopping(last.endedAt)
	return pid != "" && !isStopping
}

// mayBeStopping reports whether a dockerd that closed a connection at the given time may still be shutting down.
func mayBeStopping(closed time.Time) bool { return time.Since(closed) < maxShutdown }

func (f *Follower) close() {
	f.connecting.Lock()
	f.closed = true
	if f.session != nil {
		f.session.cancel()
	}
	f.connecting.Unlock()
	f.sessions.Wait()
}
