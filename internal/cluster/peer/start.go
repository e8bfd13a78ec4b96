package peer

import (
	"crypto/rand"
	"fmt"
	"time"
)

// StartValue is a random value that tells one start of an agent from every other start, also from a start of a copy of
// the same node. The value is neither secret nor replicated. Routers have the zero value.
type StartValue [8]byte

// IsZero reports whether the value is missing.
func (v StartValue) IsZero() bool { return v == StartValue{} }

// String returns the value in hexadecimal.
func (v StartValue) String() string { return fmt.Sprintf("%x", v[:]) }

// Start describes one start of an agent.
type Start struct {
	Value StartValue

	began time.Time // on this process's monotonic clock; for a peer, estimated from its uptime
	clock int64     // the Unix time in milliseconds that the agent's own clock showed
}

// NewStart returns a start that happens now, with a fresh value.
func NewStart() Start {
	now := time.Now()
	s := Start{began: now, clock: now.UnixMilli()}
	_, _ = rand.Read(s.Value[:]) // never fails
	return s
}

// uptimeError bounds the error of a peer's uptime, which ages while its greeting travels.
const uptimeError = 5 * time.Second

// Before reports whether the agent of s has run longer than the agent of other.
//
// Two nodes could measure nearly equal uptimes in opposite orders. In that case the agents' own clocks decide, and then
// the values, because all nodes see the same numbers there.
func (s Start) Before(other Start) bool {
	if lead := other.began.Sub(s.began); lead.Abs() > uptimeError {
		return lead > 0
	}
	return s.beforeByClock(other)
}

// beforeByClock orders two starts by their agents' own clocks, and then by their values.
func (s Start) beforeByClock(other Start) bool {
	if s.clock != other.clock {
		return s.clock < other.clock
	}
	return s.Value.String() < other.Value.String()
}

// ResumedSince reports whether the agent's uptime has not advanced as this node's clock has, since an earlier greeting of
// the same start. That happens when a virtual machine is paused, or resumed from a snapshot.
func (s Start) ResumedSince(earlier Start) bool {
	return s.began.Sub(earlier.began).Abs() > uptimeError
}

// encode returns the value, the present uptime and the clock, for a greeting.
func (s Start) encode() string {
	return fmt.Sprintf("%s-%d-%d", s.Value, time.Since(s.began).Milliseconds(), s.clock)
}

// parseStart decodes a start that has just arrived. It returns the zero Start for any invalid text.
func parseStart(text string) Start {
	var value []byte
	var uptime, clock int64
	_, err := fmt.Sscanf(text, "%x-%d-%d", &value, &uptime, &clock)
	if err != nil || len(value) != len(StartValue{}) || uptime < 0 {
		return Start{}
	}
	return Start{Value: StartValue(value), began: time.Now().Add(-time.Duration(uptime) * time.Millisecond), clock: clock}
}
