//go:build release

package integration

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
)

// interrupt is ctrl-C; the command must take it for its regular end.
func (f *follower) interrupt(t *testing.T) {
	t.Helper()
	if err := f.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Error(err)
	}
	if err := f.cmd.Wait(); err != nil {
		t.Errorf("interrupted: %v\n%s", err, f)
	}
}

// TestWatching (real containerd): events of all nodes in the order of time, followed
// over the loss of a node; the state of a node as it changes.
func TestWatching(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	a.start("first")
	b.start("second")
	a.start("third")
	if out := a.cli("events", "--all-nodes", "--type", "attached", "-o", "name"); out != "default/first\ndefault/second\ndefault/third\n" {
		t.Errorf("of all nodes:\n%s", out)
	}
	if out := a.cli("events", "--node", "b", "--subject", "sec*", "--type", "attached", "--no-headers"); strings.Count(out, "\n") != 1 || !strings.Contains(out, " b ") {
		t.Errorf("of b:\n%s", out)
	}
	if out := b.cli("events", "--all-nodes", "--type", "attached", "--tail", "1", "-o", "name"); out != "default/third\n" {
		t.Errorf("the newest:\n%s", out)
	}

	all := a.follow("events", "-f", "--all-nodes", "--type", "attached", "--tail", "0", "-o", "json")
	watch := b.follow("status", "--watch")
	b.eventually("the watch has begun", func() error { return has(watch.String(), "containerd", "OK") })
	b.start("fourth")
	a.eventually("b's event is followed", func() error { return has(all.String(), `"node":"b"`, `"subject":"default/fourth"`) })
	_ = b.stopAgent(syscall.SIGKILL)
	a.eventually("b is told to be away", func() error { return has(all.String(), `"type":"unreachable"`, `"subject":"b"`) })
	b.eventually("the watch tells that the agent is away", func() error { return has(watch.String(), "agent ", "ERR") })
	if _, err := a.run("events", "--node", "b"); exitCode(err) != 3 {
		t.Errorf("events of a node that is away: %v", err)
	}
	b.startAgent()
	b.awaitReady()
	b.start("fifth")
	a.eventually("b is followed again", func() error { return has(all.String(), `"subject":"default/fifth"`) })
	b.eventually("the watch tells that it answers", func() error { return has(watch.String(), "answers again") })
	all.interrupt(t)
	watch.interrupt(t)
	for line := range strings.Lines(all.String()) {
		var e struct {
			Kind string
			api.Event
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil || e.Kind != "Event" || e.Type != "attached" && e.Type != api.EventUnreachable {
			t.Errorf("%v: %s", err, line)
		}
	}
}
