//go:build !race

package agent

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/events"
)

// These tests simulate long histories, which is too slow with the race detector.

// TestSimulate runs a sample of seeded histories of agent, holder, journal and state, in one
// goroutine each; see world. A seed that breaks a promise prints the command that replays it.
// STELLAR_SEED runs one history and prints its trace; for STELLAR_SEEDS see sampleSeeds.
func TestSimulate(t *testing.T) {
	if seed, ok := envNumber(t, "STELLAR_SEED"); ok {
		w := simulateSeed(seed, true)
		t.Logf("history of seed %d:\n%s", seed, w.trace.all)
		if w.broken != "" {
			t.Error(w.broken)
		}
		return
	}
	simulateSeeds(t, append(sampleSeeds(t, 30), regressionSeeds...))
}

// TestSimulateReplays: a seed is a history, byte for byte.
func TestSimulateReplays(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 3; seed++ {
		a, b := simulateSeed(seed, true), simulateSeed(seed, true)
		if !bytes.Equal(a.trace.all, b.trace.all) || a.trace.sum != b.trace.sum {
			t.Errorf("seed %d has two histories: %x and %x\n%s", seed, a.trace.sum, b.trace.sum, firstDifference(a.trace.all, b.trace.all))
		}
		if c := simulateSeed(seed, false); c.trace.sum != a.trace.sum {
			t.Errorf("seed %d has another history when nobody looks", seed)
		}
		if bytes.Count(a.trace.all, []byte("\n")) < simSteps/2 {
			t.Errorf("seed %d: hardly anything happened", seed)
		}
	}
}

func firstDifference(a, b []byte) string {
	x, y := bytes.Split(a, []byte("\n")), bytes.Split(b, []byte("\n"))
	for i := range min(len(x), len(y)) {
		if !bytes.Equal(x[i], y[i]) {
			return fmt.Sprintf("line %d: %s\n      or: %s", i+1, x[i], y[i])
		}
	}
	return fmt.Sprintf("%d and %d lines", len(x), len(y))
}

// TestDoubtSurvivesRestart: that containerd is another one than before is known to an
// agent that was not there when it changed, and doubted as long as ever.
func TestDoubtSurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	withAgent(t, func(b *bed) {
		b.dir = dir
		b.c.create(events.Key{Namespace: "default", ID: "witness"}, nil)
		b.restart() // with a directory
		x := b.running("web", networked)
		b.list()
		b.wait(time.Second)
		b.halt()
		b.c.mu.Lock()
		b.c.id = "another"
		b.c.mu.Unlock()
		b.c.exit(x)
		b.c.remove(x)
		for range 2 {
			b.start()
			b.list()
			b.wait(time.Minute)
			b.wantLeases(1)
			b.halt()
		}
		b.start()
		b.list()
		b.wait(doubtPause + time.Minute)
		b.wantLeases(0)
	})
}
