package dockerstate

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// ErrSessionEnded is returned when dockerd has closed a connection of a Session.
var ErrSessionEnded = errors.New("dockerd has closed the connection")

// ErrSessionPending is returned until dockerd answers a new Session.
var ErrSessionPending = errors.New("dockerd does not answer yet")

// listEvents selects the events that change a listing of the containers.
const listEvents = `{"type":["container","network"],"event":["create","start","die","destroy","rename","pause","unpause","health_status","connect","disconnect"]}`

// Session holds two connections to dockerd: one for events, and one for listing the containers after each event.
//
// A Session never reconnects, because a new connection during dockerd's shutdown would make systemd's docker.socket
// restart dockerd. A shutdown is hard to detect: dockerd still sends events, and its pid file still exists.
type Session struct {
	// API sends its requests over a single connection, so make only one call at a time.
	*API
	err    atomic.Pointer[error]
	cancel func()
	reader sync.WaitGroup

	mu     sync.Mutex // guards pauses
	pauses []string   // the IDs of the containers that were paused or unpaused since the last List
}

// OpenSession subscribes to dockerd's events until ctx ends or Close is called. First check with DaemonPID that dockerd
// is running. Otherwise the connection would make systemd start dockerd.
//
// If dockerd does not answer within timeout, OpenSession returns anyway and the session keeps waiting.
//
// The callback must not block. It runs:
//   - after each event;
//   - when dockerd ends the stream;
//   - when dockerd's first answer arrives after the timeout.
func (a *API) OpenSession(ctx context.Context, timeout time.Duration, changed func()) *Session {
	s := &Session{API: &API{a.socket, a.dial, &http.Client{Transport: &singleConn{dial: a.dial}}}}
	ctx, s.cancel = context.WithCancel(ctx)
	s.err.Store(&ErrSessionPending)
	pending, answered := context.WithTimeout(ctx, timeout)
	s.reader.Go(func() {
		defer answered()
		err := a.stream(ctx, "/events", listEvents, func(events *json.Decoder) error {
			s.err.Store(nil)
			if pending.Err() != nil {
				changed()
			}
			answered()
			for s.readEvent(events) == nil {
				changed()
			}
			return ErrSessionEnded
		})
		s.err.Store(&err)
		if errors.Is(err, ErrSessionEnded) && ctx.Err() == nil {
			changed()
		}
	})
	<-pending.Done()
	return s
}

func (s *Session) readEvent(events *json.Decoder) error {
	var event struct {
		Action string
		Actor  struct{ ID string }
	}
	err := events.Decode(&event)
	if event.Action == "pause" || event.Action == "unpause" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pauses = append(s.pauses, event.Actor.ID)
	}
	return err
}

// List is like API.List, but the containers' pause states are never older than the events that the session has
// reported.
//
// dockerd sends a pause or unpause event before it updates its container list. It holds the container's lock during
// both steps. To wait for the update, List first inspects the container, which blocks until dockerd releases the lock.
func (s *Session) List(ctx context.Context) ([]Listed, error) {
	s.mu.Lock()
	pauses := s.pauses
	s.pauses = nil
	s.mu.Unlock()
	for _, id := range pauses {
		err := s.Send(ctx, http.MethodGet, "/containers/"+id+"/json", nil)
		if _, hasAnswered := errors.AsType[*StatusError](err); err != nil && !hasAnswered {
			return nil, err
		}
	}
	return s.API.List(ctx)
}

// Err returns nil while the session receives events.
func (s *Session) Err() error {
	if err := s.err.Load(); err != nil {
		return *err
	}
	return nil
}

// Close ends both connections.
func (s *Session) Close() {
	s.cancel()
	s.reader.Wait()
	s.client.CloseIdleConnections()
}

// MayBeStopping reports whether dockerd may still be shutting down. The argument is the time at which dockerd closed
// the caller's connection.
func MayBeStopping(closed time.Time) bool { return time.Since(closed) < maxShutdown }
