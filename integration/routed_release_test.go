//go:build release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// TestMixedModes: two nodes without a bridge and one with: whoever reaches whom does not
// depend on it, and an address that is a gateway on one node is a container's on another.
func TestMixedModes(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	var nodes []*node
	for i, mode := range []string{config.ModeRouted, config.ModeRouted, config.ModeBridge} {
		nodes = append(nodes, newNode(t, lan, i, nodeOptions{mode: mode}))
	}
	nodes[0].startAgent("--init")
	nodes[0].awaitReady()
	for _, n := range nodes[1:] {
		n.startAgent()
		n.join(nodes[0], nodes[0].token())
	}
	var eps []endpoint
	for i, n := range nodes {
		n.routed(nodes...)
		first := 1
		if n.mode == config.ModeBridge {
			first = 2
		}
		for k := range 2 {
			e := n.start(fmt.Sprintf("%s%d", n.name, k+1))
			if want := fmt.Sprintf("172.16.%d.%d", 4*i, first+k); e.Address != want {
				t.Errorf("%s has %s, want %s", e.Container, e.Address, want)
			}
			eps = append(eps, e)
		}
	}
	for i := range eps {
		for j := range eps {
			if i != j && (i%2 == 0 || i/2 == j/2) {
				nodes[i/2].reaches(eps[i].Container, eps[j].Address)
			}
		}
	}
	for i, n := range nodes {
		for _, e := range eps {
			n.host.Run(t, "ping", "-c", "1", "-w", pingWait, e.Address)
		}
		if out, err := n.run("trace", eps[2*i].Container, eps[(2*i+2)%6].Container); err != nil {
			t.Errorf("trace: %v\n%s", err, out)
		}
		n.finds()
	}
	out := nodes[2].cli("node", "ls", "-o", "wide")
	if strings.Count(out, "routed") != 2 || strings.Count(out, "bridge") != 1 {
		t.Errorf("node ls:\n%s", out)
	}
	if out, err := nodes[0].run("connectivity", "test", "--yes"); err != nil {
		t.Errorf("connectivity test: %v\n%s", err, out)
	}
	sameState(t, nodes)
	lost := nodes[0].pinging(eps[0].Container, eps[4].Address)
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.startAgent()
	}
	for _, n := range nodes {
		n.awaitReady()
	}
	wantNoLoss(t, "all agents killed, mixed modes", lost)
}

// TestRoutedRepair is TestRepair for a node without a bridge.
func TestRoutedRepair(t *testing.T) {
	t.Parallel()
	n := startRouted(t)
	a, b := n.start("a"), n.start("b")
	for _, d := range routedDamage(a, b) {
		n.repairs(d)
	}
	n.repairsMAC("a", b.Address)
	if out := n.cli("events"); !strings.Contains(out, "repair") {
		t.Errorf("no repair among the events:\n%s", out)
	}
}

// TestNetworksInEachMode is TestNetworks on one link, with all nodes in one mode.
func TestNetworksInEachMode(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"bridge", "routed"} {
		t.Run(mode, func(t *testing.T) { testNetworks(t, startClusterOf(t, 3, nodeOptions{mode: mode})) })
	}
}

// TestResolvFirstRouted is TestResolvFirst for a node without a bridge.
func TestResolvFirstRouted(t *testing.T) {
	t.Parallel()
	resolvFirst(t, config.ModeRouted)
}
