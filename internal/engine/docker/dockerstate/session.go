package dockerstate

import (
	"context"
	"encoding/json"
	"errors"
	"net"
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
	var dialed atomic.Bool
	dialOnce := func(ctx context.Context, _, _ string) (net.Conn, error) {
		if dialed.Swap(true) {
			return nil, ErrSessionEnded
		}
		return new(net.Dialer).DialContext(ctx, "unix", a.socket)
	}
	s := &Session{API: &API{a.socket, &http.Client{Transport: &http.Transport{DialContext: dialOnce, MaxConnsPerHost: 1}}}}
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
			for events.Decode(new(struct{})) == nil {
				changed()
			}
			return ErrSessionEnded
		})
		if s.err.Store(&err); errors.Is(err, ErrSessionEnded) && ctx.Err() == nil {
			changed()
		}
	})
	<-pending.Done()
	return s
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
