package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// sawNetwork reports whether the probe's report of its first instruction has an
// address on eth0 and one default route.
func sawNetwork(out string) (bool, error) {
	var seen struct {
		Interfaces map[string]struct{ Addrs []string }
		Default    []string
	}
	if err := json.Unmarshal([]byte(out), &seen); err != nil {
		return false, fmt.Errorf("%w: %s", err, out)
	}
	return len(seen.Interfaces["eth0"].Addrs) > 0 && len(seen.Default) == 1, nil
}

// look runs a container whose program looks and exits, and reports whether it saw
// its network.
func (n *node) look(id string, labels map[string]string) bool {
	n.t.Helper()
	// The shim writes to a file: ctr itself can lose the output of a program that
	// ends at once.
	if err := n.containerd.Run(testx.Run{ID: id, Image: testx.ProbeName, Labels: labels, Args: []string{"probe", "now"}}); err != nil {
		n.t.Error(err)
		return false
	}
	var out string
	var saw bool
	for limit := time.Now().Add(quiet); ; time.Sleep(5 * time.Millisecond) {
		var err error
		if out, err = n.containerd.Logs("default", id); err == nil {
			if saw, err = sawNetwork(out); err == nil {
				break
			}
		}
		if time.Now().After(limit) {
			n.t.Errorf("%s has said nothing: %v", id, err)
			return false
		}
	}
	if err := n.containerd.Remove("default", id); err != nil {
		n.t.Error(err)
	}
	if !saw {
		n.t.Logf("%s saw %s\n%s", id, strings.TrimSpace(out), n.said("default/"+id+" "))
	}
	return saw
}

// grade returns the READY value that the agent has logged for a container, "" if it has not
// attached the container.
func (n *node) grade(id string) string {
	n.t.Helper()
	_, rest, _ := strings.Cut(n.said("default/"+id+" "), " grade=")
	grade, _, _ := strings.Cut(rest, " ")
	return grade
}

// inTime reports whether the agent claims that a container had its network before its program
// began. The hold races with the runtime, and on a loaded machine it may lose.
func (n *node) inTime(id string) bool {
	n.t.Helper()
	return slices.Contains([]string{"sync", "held", "early"}, n.grade(id))
}

// lookAsClaimed is look, and fails the test if the agent's claim to be in time was false.
func (n *node) lookAsClaimed(id string) {
	n.t.Helper()
	if !n.look(id, networked()) && n.inTime(id) {
		n.t.Errorf("%s is graded %s, but had no network at its first instruction", id, n.grade(id))
	}
}

// awaitHeld starts programs until the agent has held one.
func (n *node) awaitHeld() {
	n.t.Helper()
	n.eventually("a program is held", func() error {
		id := unique("look")
		n.lookAsClaimed(id)
		if grade := n.grade(id); grade != "held" {
			return fmt.Errorf("%s is graded %q", id, grade)
		}
		return nil
	})
}

// said are the lines of the agent's log that have the text.
func (n *node) said(text string) string {
	n.t.Helper()
	log, err := os.ReadFile(n.log)
	if err != nil {
		n.t.Fatal(err)
	}
	var out strings.Builder
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, text) {
			out.WriteString(line)
		}
	}
	return out.String()
}

// holdConfig is a configuration whose hold knows where the node's containerd is.
func (n *node) holdConfig(enabled bool) string {
	return writeConfig(n.t, fmt.Sprintf("[containerd]\nstate-dir = %q\n[hold]\nenabled = %t", n.containerd.Dir+"/state", enabled))
}

// startHoldNode starts a node whose agent holds programs.
func startHoldNode(t testing.TB, version testx.Version) *node {
	t.Helper()
	n := startNode(t, nodeOptions{version: version, noAgent: true})
	n.build = binary // with the race detector the agent is too slow to seize a program
	n.startAgent("--init", "--config", n.holdConfig(true))
	n.awaitReady()
	return n
}

// TestHold: the agent holds programs, and each program that it has held has its network at its
// first instruction, also when many start at once.
func TestHold(t *testing.T) {
	t.Parallel()
	for _, version := range testx.Versions() {
		t.Run("containerd"+string(version), func(t *testing.T) {
			t.Parallel()
			n := startHoldNode(t, version)
			for range 5 {
				n.awaitHeld()
			}
			var burst sync.WaitGroup
			for i := range 20 {
				burst.Go(func() { n.lookAsClaimed(fmt.Sprint("many", i)) })
			}
			burst.Wait()
			n.eventually("the programs have left nothing behind", func() error {
				if left := n.endpoints(); len(left) > 0 {
					return fmt.Errorf("endpoints: %v", left)
				}
				if links := n.host.Run(t, "ip", "-o", "link", "show", "type", "veth"); strings.Contains(links, "alias") {
					return errorText(links)
				}
				return nil
			})
			n.checked()
		})
	}
}
