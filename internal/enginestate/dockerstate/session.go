package dockerstate

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

const (
	// subscribeTimeout limits how long listings wait for a new session. At startup, dockerd does not answer until it
	// has started its containers.
	subscribeTimeout = time.Second
	listTimeout      = 30 * time.Second
)

// watchedEvents selects the events that change a listing, a container's health, or the cause of its exit.
const watchedEvents = `{"type":["container","network"],"event":["create","start","kill","die","stop","destroy","rename","pause","unpause","health_status","connect","disconnect"]}`

var (
	// errSessionEnded is returned when dockerd has closed a connection of a session.
	errSessionEnded = errors.New("dockerd has closed the connection")
	// errSessionPending is returned until dockerd answers a new session.
	errSessionPending = errors.New("dockerd does not answer yet")
)

// Daemon identifies one run of dockerd.
type Daemon struct {
	PID      string // see API.DaemonPID
	DataRoot string
}

// session holds two connections to dockerd: one for events, and one for listings, which the first listing opens.
//
// During its shutdown, dockerd closes the connection for listings, but still sends events. A new connection in response
// to such an event would make systemd's docker.socket restart dockerd.
type session struct {
	api      *API
	pid      string
	deadline time.Time // Listings wait for the subscription until then.
	cancel   func()    // ends run

	subscribed chan struct{} // closed when dockerd has accepted the subscription
	ended      chan struct{} // closed when the stream has ended, after err and endedAt are set
	err        error
	endedAt    time.Time

	listing        sync.Mutex // serializes the listings, and guards the three fields below
	lister         *API       // sends its requests over a single connection
	listerClosedAt time.Time  // when dockerd last closed that connection
	dataRoot       string

	mu     sync.Mutex      // guards pauses
	pauses map[string]bool // the IDs of the containers that were paused or unpaused since the last listing
}

// newSession returns a session that has not connected. The function cancel must end the context of run.
func newSession(api *API, pid string, cancel func()) *session {
	return &session{
		api: api, pid: pid, deadline: time.Now().Add(subscribeTimeout), cancel: cancel,
		subscribed: make(chan struct{}), ended: make(chan struct{}), pauses: map[string]bool{},
		lister: newLister(api),
	}
}

func newLister(api *API) *API {
	return &API{api.socket, api.dial, &http.Client{Transport: &singleConn{dial: api.dial}}}
}

// run follows the events until ctx or the stream ends, and then closes both connections. It calls listChanged:
//   - after each event that changes a listing;
//   - when dockerd ends the stream;
//   - when dockerd's first answer arrives after the deadline.
func (s *session) run(ctx context.Context, health *healthCache, listChanged func()) {
	defer s.cancel()
	s.err = s.api.stream(ctx, "/events", watchedEvents, func(events *json.Decoder) error {
		close(s.subscribed)
		if !time.Now().Before(s.deadline) {
			listChanged()
		}
		if err := s.api.stream(ctx, "/containers/json", `{"status":["running","paused"]}`, health.store); err != nil {
			return err
		}
		for {
			var event containerEvent
			if events.Decode(&event) != nil {
				return errSessionEnded
			}
			health.apply(event)
			s.notePause(event)
			if event.Action != "kill" {
				listChanged()
			}
		}
	})
	health.disconnect()
	s.endedAt = time.Now()
	close(s.ended)
	if errors.Is(s.err, errSessionEnded) {
		listChanged()
	}
	s.listing.Lock()
	defer s.listing.Unlock()
	s.lister.client.CloseIdleConnections()
}

func (s *session) notePause(event containerEvent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch event.Action {
	case "pause", "unpause":
		s.pauses[event.Actor.ID] = true
	case "destroy": // Without listings, nothing else limits the map's size.
		delete(s.pauses, event.Actor.ID)
	}
}

// list implements Follower.List. A failed listing leaves the event stream open, because the health checks need it.
func (s *session) list(ctx context.Context) ([]Listed, Daemon, error) {
	s.listing.Lock()
	defer s.listing.Unlock()
	if err := s.awaitSubscription(ctx); err != nil {
		return nil, Daemon{}, err
	}
	if mayBeStopping(s.listerClosedAt) {
		return nil, Daemon{}, ErrStopped
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	all, err := s.readListing(ctx)
	if err == nil {
		return all, Daemon{PID: s.pid, DataRoot: s.dataRoot}, nil
	}
	if errors.Is(err, errSessionEnded) {
		s.listerClosedAt = time.Now()
	}
	s.lister.client.CloseIdleConnections()
	s.lister = newLister(s.api)
	return nil, Daemon{}, err
}

// awaitSubscription returns nil only if the session receives events, so that no change after a listing is missed.
func (s *session) awaitSubscription(ctx context.Context) error {
	select {
	case <-s.subscribed:
	case <-s.ended:
	case <-time.After(time.Until(s.deadline)):
	case <-ctx.Done():
		return ctx.Err()
	}
	switch {
	case chans.Closed(s.ended):
		return s.err
	case !chans.Closed(s.subscribed):
		return errSessionPending
	}
	return nil
}

// readListing lists the containers. The caller holds s.listing.
//
// dockerd sends a pause or unpause event before it updates its container list. It holds the container's lock during
// both steps. To wait for the update, readListing first inspects the container, which blocks until dockerd releases the
// lock.
func (s *session) readListing(ctx context.Context) (all []Listed, err error) {
	if s.dataRoot == "" {
		if s.dataRoot, err = s.lister.DataRoot(ctx); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	pauses := s.pauses
	s.pauses = map[string]bool{}
	s.mu.Unlock()
	for id := range pauses {
		err := s.lister.Send(ctx, http.MethodGet, "/containers/"+id+"/json", nil)
		if _, hasAnswered := errors.AsType[*StatusError](err); err != nil && !hasAnswered {
			return nil, err
		}
	}
	return s.lister.List(ctx)
}
