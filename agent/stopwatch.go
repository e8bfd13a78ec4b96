package agent

import (
	"time"

	"stellar.io/stellar/netsetup"
)

// stopwatch measures one pass over a container, phase by phase. Its zero is the
// event that led to the pass, or the pass's own start.
type stopwatch struct {
	now        func() time.Time
	zero, last time.Time
	phases     []Phase
}

func (s *stopwatch) start(h hint) {
	now := s.now()
	s.zero, s.last = now, now
	if h.pid == 0 || h.created.IsZero() {
		return
	}
	// The event's timestamp is another process's wall clock on the same machine.
	s.zero = h.created
	s.phases = append(s.phases, Phase{"event", h.received.Sub(h.created)}, Phase{"queue", now.Sub(h.received)})
}

func (s *stopwatch) lap(name string) {
	now := s.now()
	s.phases = append(s.phases, Phase{name, now.Sub(s.last)})
	s.last = now
}

// attach takes over what the attach measured itself.
func (s *stopwatch) attach(t netsetup.Timing) {
	if !t.Adopted {
		s.phases = append(s.phases, Phase{"netns", t.Open}, Phase{"link", t.Link}, Phase{"host", t.Host}, Phase{"guest", t.Guest})
	}
	s.last = s.now()
}

func (s *stopwatch) total() time.Duration { return s.now().Sub(s.zero) }
