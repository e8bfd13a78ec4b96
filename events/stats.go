package events

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// LagBounds are the upper bounds of Stats.Lag's buckets.
func LagBounds() []time.Duration {
	return []time.Duration{
		500 * time.Microsecond, time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond,
		50 * time.Millisecond, 250 * time.Millisecond, time.Second, 5 * time.Second, 30 * time.Second,
	}
}

// Lag is how long events took from containerd's stamp to this process. A shim
// that could not reach containerd sends its events late, with their old stamps.
type Lag struct {
	Count     uint64
	Sum       time.Duration
	Last, Max time.Duration
	// Buckets[i] counts lags ≤ LagBounds()[i] that fit no smaller bound; the last
	// one counts the rest.
	Buckets []uint64
}

// Stats is what a Client has counted since New.
type Stats struct {
	Connected bool
	// Reconnects counts the connections that were lost after they had been proven.
	Reconnects uint64
	// Received counts hints by topic.
	Received map[Topic]uint64
	// Execs counts exits and deletes of exec processes, which become no hints.
	Execs uint64
	// Unknown counts events of other topics, DecodeErrors those that could not be read.
	Unknown, DecodeErrors uint64
	Lag                   Lag
	// Relists counts complete listings, RelistErrors those that failed.
	Relists, RelistErrors uint64
	LastListing           time.Time
	LastProbe             time.Time
}

// counters guards a Client's Stats.
type counters struct {
	mu sync.Mutex
	Stats
}

// Stats returns a copy of the counters.
func (c *Client) Stats() Stats {
	c.stats.mu.Lock()
	defer c.stats.mu.Unlock()
	s := c.stats.Stats
	s.Received, s.Lag.Buckets = map[Topic]uint64{}, make([]uint64, len(LagBounds())+1)
	maps.Copy(s.Received, c.stats.Received)
	copy(s.Lag.Buckets, c.stats.Lag.Buckets)
	return s
}

func (s *counters) setConnected(connected bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Connected = connected
}

func (s *counters) reconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Reconnects++
}

func (s *counters) hint(h Hint) {
	lag := max(0, h.Received.Sub(h.Time)) // a stepped clock must not count backwards
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Received == nil {
		s.Received = make(map[Topic]uint64)
		s.Lag.Buckets = make([]uint64, len(LagBounds())+1)
	}
	s.Received[h.Topic]++
	if h.Time.IsZero() {
		return
	}
	s.Lag.Count++
	s.Lag.Sum += lag
	s.Lag.Last, s.Lag.Max = lag, max(s.Lag.Max, lag)
	i, _ := slices.BinarySearch(LagBounds(), lag)
	s.Lag.Buckets[i]++
}

// noHint counts an event that decode refused and reports whether it was malformed.
func (s *counters) noHint(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case errors.Is(err, errExecEvent):
		s.Execs++
	case errors.Is(err, errUnknownTopic):
		s.Unknown++
	default:
		s.DecodeErrors++
		return true
	}
	return false
}

func (s *counters) probe(at time.Time) {
	s.mu.Lock()
	s.LastProbe = at
	s.mu.Unlock()
}

func (s *counters) relist(at time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.RelistErrors++
		return
	}
	s.Relists++
	s.LastListing = at
}
