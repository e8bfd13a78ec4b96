package feeder

import (
	"slices"
	"testing"

	"stellar.io/stellar/internal/directory"
)

func TestFallbackBelongsToItsContainer(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	at := addr("172.16.0.2")
	expect := func(when string, want ...string) {
		t.Helper()
		b.sync()
		if got := b.server.Zone().Host(at).FallbackNames; !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	b.endpoints = []directory.Lease{endpointAt("c", at.String())}
	b.announcer.SetFallback(at, "c", []string{"c", "db"})
	expect("after SetFallback", "c", "db")
	b.restart()
	expect("after the agent's restart", "c", "db")
	b.announcer.SetFallback(at, "c", []string{"c"})
	expect("after a change", "c")
	b.endpoints = []directory.Lease{endpointAt("next", at.String())}
	expect("for the next container at the address")
}
