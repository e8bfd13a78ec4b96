package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
)

// TestConnectionsEndAcrossKill kills the agent after one container was stopped and another one's address was released.
// The next agent must delete the conntrack entries of both, and keep those of a running container.
func TestConnectionsEndAcrossKill(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	n := startNode(t, nodeOptions{})
	running, stopped, removed := n.start("running"), n.start("stopped"), n.start("removed")
	if err := n.containerd.KillTask("default", "stopped"); err != nil {
		t.Fatal(err)
	}
	if err := n.containerd.Remove("default", "removed"); err != nil {
		t.Fatal(err)
	}
	n.await("stopped", "bound")
	n.await("removed", "")
	_ = n.stopAgent(syscall.SIGKILL) // The error only names the signal.

	// The entries are made after the kill, so that the test does not race with the first agent's flush.
	timeout := fmt.Sprint(time.Hour.Seconds())
	for i, e := range []endpoint{running, stopped, removed} {
		n.host.Run(t, "conntrack", "-I", "-p", "udp", "-s", e.Address, "-d", "192.0.2.254", "--sport", "51820", "--dport", fmt.Sprint(51820+i),
			"--src-nat", "192.0.2.1", "--timeout", timeout)
	}
	n.returns()

	n.eventually("only the running container has connections", func() error {
		table := n.host.Run(t, "conntrack", "-L", "-p", "udp", "--sport", "51820")
		has := func(e endpoint) bool { return strings.Contains(table, "src="+e.Address+" ") }
		if !has(running) || has(stopped) || has(removed) {
			return errorText(table)
		}
		return nil
	})
}
