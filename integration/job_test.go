//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// What `make test-kernels` runs on other kernels, in machines that were started for it:
// programs run there some ten times slower, and the kernel's modules take seconds to load.

// startSlowly starts an agent that holds programs, and waits until it is ready.
func (n *node) startSlowly(extra ...string) {
	n.t.Helper()
	n.startAgent(append(extra, "--config", n.holdConfig(true))...)
	n.awaitSlowly()
}

func (n *node) awaitSlowly() {
	n.t.Helper()
	n.eventuallyAfter(time.Minute, "the agent is ready", func() error {
		select {
		case err := <-n.ended:
			n.ended <- err
			n.t.Fatalf("agent ended: %v\n%s", err, n.tail())
		default:
		}
		_, err := n.run("status", "--wait", "--timeout", "10s")
		return err
	})
}

// TestJob is all that a node is for, in both modes: networks at the first instruction, the
// way out, the guard, an agent that is killed and comes back, the cleanup.
func TestJob(t *testing.T) {
	t.Parallel()
	t.Run("first container", testFirstContainer)
	t.Run("two sites", testTwoSites)
	for _, mode := range []string{config.ModeBridge, config.ModeRouted} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			testJob(t, startNode(t, nodeOptions{mode: mode, noAgent: true}))
		})
	}
}

// testFirstContainer: the first container of a machine whose kernel has loaded nothing yet
// has its network at its first instruction. The host has no uplink, for that is a veth pair.
func testFirstContainer(t *testing.T) {
	n := newNode(t, &testx.LAN{Hosts: []*testx.NetNS{testx.NewNetNS(t)}}, 0, nodeOptions{})
	n.startSlowly("--init")
	n.lookAsClaimed("first")
	if _, metrics := n.get("/metrics"); !strings.Contains(metrics, `stellar_holds_total{result="expired"} 0`) {
		t.Error("the hold of the first container expired before its network was up")
	}
}

// testTwoSites: containers of two machines that a router joins reach each other by the
// kernel's own WireGuard, also while an agent is dead.
func testTwoSites(t *testing.T) {
	lan := testx.NewSites(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{}), newSiteNode(t, lan, 1, nodeOptions{mode: config.ModeRouted})
	a.startAgent("--init")
	a.awaitSlowly()
	b.startAgent()
	b.join(a, a.token())
	first := a.start("first")
	b.start("second")
	b.firstReply("second", first.Address)
	_ = a.stopAgent(syscall.SIGKILL)
	b.reaches("second", first.Address)
}

func testJob(t *testing.T, n *node) {
	before := n.fingerprint()
	n.startSlowly("--init")
	n.awaitHeld()
	n.start("web")
	n.reaches("web", "192.0.2.254")
	n.finds()
	testForged(t, n) // it ends without an agent
	// It works whatever the host is called.
	n.host.Run(t, "unshare", "--uts", "sh", "-c", `echo "a host" >/proc/sys/kernel/hostname && exec "$@"`, "sh",
		binary, "agent", "cleanup", "--yes", "--data-dir", n.dir+"/data", "--run-dir", n.dir+"/run")
	n.host.Run(t, "nft", "delete table inet witness; delete table arp witness")
	if after := n.fingerprint(); after != before {
		t.Errorf("left behind:\n%s\nbefore:\n%s", after, before)
	}
}
