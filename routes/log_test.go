package routes

import (
	"net/netip"
	"testing"
	"time"
)

// TestMissingPathIsLoggedIfItLasts follows a peer whose WireGuard key arrives just after its join, and is lost later.
func TestMissingPathIsLoggedIfItLasts(t *testing.T) {
	t.Parallel()
	var log troubleLog
	start := time.Now()
	for _, step := range []struct {
		at     time.Duration
		state  State
		logged bool
	}{
		{0, NotAdjacent, false},
		{time.Second, OK, false},
		{10 * time.Second, NotAdjacent, false},
		{20 * time.Second, NotAdjacent, true},
		{30 * time.Second, NotAdjacent, false},
		{31 * time.Second, Conflict, true},
	} {
		route := Status{Route: Route{Destination: netip.MustParsePrefix("172.16.4.0/22")}, State: step.state}
		if due := log.due(start.Add(step.at), []Status{route}); (len(due) == 1) != step.logged {
			t.Errorf("after %s in state %s: %d routes are logged, want logged: %t", step.at, step.state, len(due), step.logged)
		}
	}
}
