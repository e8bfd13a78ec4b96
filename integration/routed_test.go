package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
)

// routedGateway is what containers without a bridge have for a gateway.
const routedGateway = "169.254.1.1"

// TestRouted: containers of a node without a bridge have their network's prefix length, reach each other,
// their host and the world, and are reached, under their own addresses.
func TestRouted(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{mode: config.ModeRouted})
	a, b := n.start("a"), n.start("b")
	if a.Address != "172.16.0.1" || b.Address != "172.16.0.2" {
		t.Errorf("addresses %s and %s: none is kept for a gateway", a.Address, b.Address)
	}
	for what, want := range map[string]string{
		"ip -4 -o address show eth0": "inet " + a.Address + "/12",
		"ip route":                   "default via " + routedGateway + " dev eth0",
		"ip neigh":                   routedGateway + " dev eth0 lladdr",
	} {
		if out, err := n.exec("a", strings.Fields(what)...); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s in the container lacks %q: %v\n%s", what, want, err, out)
		}
	}
	if out := n.host.Run(t, "ip", "route", "show", "proto", "147"); !strings.Contains(out, a.Address+" dev "+a.HostIfname) || !strings.Contains(out, b.Address+" dev "+b.HostIfname) {
		t.Errorf("routes of the host:\n%s", out)
	}
	if out, err := n.host.Output("ip", "link", "show", "stellar0"); err == nil {
		t.Errorf("a bridge: %s", out)
	}
	n.reaches("a", b.Address)
	n.reaches("b", a.Address)
	n.reaches("a", "192.0.2.1")
	n.reaches("a", "192.0.2.254")
	n.host.Run(t, "ping", "-c", "1", "-w", pingWait, a.Address)
	n.cliSays("status", "mode")
	for command, want := range map[string]string{
		"node ls -o wide": "MODE", "node inspect a": "Mode:       routed", "endpoint inspect a": routedGateway, "ipam ls": "1020",
		"trace a b": a.HostIfname, "route ls": "unreachable",
	} {
		if out, err := n.run(strings.Fields(command)...); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s lacks %q: %v\n%s", command, want, err, out)
		}
	}
	if out := n.cli("route", "ls"); strings.Contains(out, "stellar0") {
		t.Errorf("route ls names a bridge that is not there:\n%s", out)
	}
	n.finds()
	if out, err := n.run("connectivity", "test", "--yes"); err != nil {
		t.Errorf("connectivity test: %v\n%s", err, out)
	}
	// Nothing is lost while the agent is killed, away and back.
	lost := n.pinging("a", b.Address)
	for range 3 {
		_ = n.stopAgent(syscall.SIGKILL)
		n.startAgent()
		n.awaitReady()
		if e := n.await("a", "attached"); e.Address != a.Address || e.HostIfname != a.HostIfname {
			t.Errorf("after a restart %+v, was %+v", e, a)
		} else if e.Ready != "adopted" {
			t.Errorf("after a restart %+v, not adopted", e)
		}
	}
	wantNoLoss(t, "agent killed three times, routed", lost)
	n.checked()
}

// cliSays fails the test unless a command succeeds and its output has the word.
func (n *node) cliSays(command, word string) {
	n.t.Helper()
	if out, err := n.run(strings.Fields(command)...); err != nil || !strings.Contains(out, word) {
		n.t.Errorf("%s lacks %q: %v\n%s", command, word, err, out)
	}
}

// finds waits until `stellar check` finds nothing but what the bed itself is: its agent
// has no unit and its host no limit of neighbours.
func (n *node) finds() {
	n.t.Helper()
	n.eventually("check finds nothing", func() error {
		out, err := n.run("check")
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}
