package integration

import (
	bytes8 "encoding/binary" // binary is the one under test
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// shifted is the agent with a wall clock that the test moves (internal/testx/wallclock),
// built once.
var shifted = sync.OnceValues(func() (string, error) {
	dir := filepath.Dir(binary)
	root, err := filepath.Abs("..")
	if err != nil {
		return "", err
	}
	source := filepath.Join(dir, "wallclock.go")
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(root, "cmd", "stellar", "wallclock.go"): source}})
	if err == nil {
		err = os.WriteFile(source, []byte("package main\n\nimport _ \"stellar.io/stellar/internal/testx/wallclock\"\n"), 0o600)
	}
	if err == nil {
		err = os.WriteFile(source+".json", overlay, 0o600)
	}
	if err != nil {
		return "", err
	}
	path := binary + "-shifted"
	return path, buildAgent(path, "-overlay", source+".json")
})

func buildShifted(t *testing.T) string {
	t.Helper()
	path, err := shifted()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// clock gives the node's next agent a wall clock that set moves by whole seconds.
func (n *node) clock(bin string) (set func(time.Duration)) {
	n.t.Helper()
	file, script := filepath.Join(n.dir, "clock"), filepath.Join(n.dir, "agent")
	set = func(d time.Duration) {
		n.t.Helper()
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600) // never shortened: it is mapped
		if err != nil {
			n.t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(bytes8.NativeEndian.AppendUint64(nil, uint64(int64(d/time.Second)))); err != nil {
			n.t.Fatal(err)
		}
	}
	set(0)
	if err := os.WriteFile(script, []byte(fmt.Sprintf("#!/bin/sh\nSTELLAR_TEST_CLOCK=%s exec %s \"$@\"\n", file, bin)), 0o700); err != nil {
		n.t.Fatal(err)
	}
	n.build = script
	return set
}

// TestFaultClockJumps: the wall clock of a node, of the leader, of all nodes jumps by
// an hour, forward and back, while the agents run and while they start. Leases and
// cool-downs do not count by it, and certificates allow for it.
func TestFaultClockJumps(t *testing.T) {
	bin := buildShifted(t)
	var set []func(time.Duration)
	b := startFaults(t, 3, faultOptions{before: func(nodes []*node) {
		for _, n := range nodes {
			set = append(set, n.clock(bin))
		}
	}})
	b.load()
	jumps := 0
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		for _, who := range []string{"a node", "the leader", "all"} {
			leader, others := leaderIn(t, b.nodes, b.nodes[0])
			chosen := map[string][]*node{"a node": others[:1], "the leader": {leader}, "all": b.nodes}[who]
			since := b.hist.now()
			for _, n := range chosen {
				set[n.name[0]-'a'](by)
				jumps++
			}
			time.Sleep(2 * time.Second)
			b.shows(chosen[0], by)
			_ = chosen[0].stopAgent(syscall.SIGKILL) // every connection is made anew
			chosen[0].returns()
			b.settled()
			time.Sleep(2 * time.Second)
			b.awaitAcked(fmt.Sprintf("%s by %s", who, by), since)
			for _, n := range chosen {
				set[n.name[0]-'a'](0)
				jumps++
			}
			b.settled()
		}
	}
	faults.Report(t, faults.Both, "wall clock ± 1 h: a node's, the leader's, everyone's", "%d jumps, 6 restarts meanwhile: %s", jumps, b.finish())
}

// shows checks that the agent has the other time, or the test would prove nothing.
func (b *faultBed) shows(n *node, by time.Duration) {
	b.t.Helper()
	n.runContainer(testx.Run{ID: "wrong", Labels: networked("ip", "no address")})
	n.await("wrong", "rejected")
	var last api.Event
	if err := b.api[n].Events(b.t.Context(), api.EventQuery{}, func(e api.Event) error {
		last = e
		return nil
	}); err != nil {
		b.t.Fatal(err)
	}
	if off := time.Until(last.Time); off < by-time.Minute || off > by+time.Minute {
		b.t.Errorf("the clock of %s is off by %s, want %s", n.name, off, by)
	}
	if err := n.containerd.Remove("default", "wrong"); err != nil {
		b.t.Fatal(err)
	}
	n.await("wrong", "")
}
