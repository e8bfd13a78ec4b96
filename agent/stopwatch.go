package agent

import (
	"time"

	"stellar.io/stellar/netsetup"
)

// stopwatch times the phases of one pass over a container. It counts from the event that triggered the pass or, without
// an event, from the start of the pass.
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
	// containerd runs on this machine, so the event's timestamp is comparable with the agent's clock.
	s.zero = h.created
	s.phases = append(s.phases, Phase{"event", h.received.Sub(h.created)}, Phase{"queue", now.Sub(h.received)})
}

func (s *stopwatch) lap(name string) {
	now := s.now()
	s.phases = append(s.phases, Phase{name, now.Sub(s.last)})
	s.last = now
}

// attach appends the phases that netsetup measured during an attach.
func (s *stopwatch) attach(t netsetup.Timing) {
	if !t.Adopted {
		s.phases = append(s.phases, Phase{"netns", t.Open}, Phase{"link", t.Link}, Phase{"host", t.Host}, Phase{"guest", t.Guest})
	}
	s.last = s.now()
}

func (s *stopwatch) total() time.Duration { return s.now().Sub(s.zero) }
