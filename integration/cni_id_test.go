//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestCNISameIDOnTwoNodes: container IDs are unique for one runtime only. Both plugins and
// containerd may use one ID on each node; restarts and DEL on one node leave the other's alone.
func TestCNISameIDOnTwoNodes(t *testing.T) {
	t.Parallel()
	nodes := startClusterOf(t, 2, nodeOptions{})
	bins := newCNIBed(nodes[0]).bins
	pods := map[*node]*testx.NetNS{}
	call := func(n *node, command string) {
		t.Helper()
		socket := "unix://" + filepath.Join(n.dir, "run", "stellar.sock")
		for plugin, conf := range map[string]string{
			"stellar-cni":      `{"cniVersion":"1.0.0","name":"stellar","type":"stellar-cni","timeout":"1m","address":%q}`,
			"stellar-cni-ipam": `{"cniVersion":"1.0.0","name":"other","type":"ptp","ipam":{"type":"stellar-cni-ipam","timeout":"1m","address":%q}}`,
		} {
			if e := callPlugin(t, filepath.Join(bins, plugin), fmt.Sprintf(conf, socket), command, "web", pods[n].Path); e != nil {
				t.Fatalf("%s %s on %s: %+v", plugin, command, n.name, e)
			}
		}
	}
	addresses := func(n *node) string {
		t.Helper()
		all, err := n.list()
		if err != nil {
			t.Fatal(err)
		}
		return all["stellar/web"].Address + " " + all["other/web"].Address
	}
	id, had := unique("same"), map[*node]string{}
	for _, n := range nodes {
		pods[n] = testx.NewNetNS(t)
		call(n, "ADD")
		n.start(id)
		had[n] = addresses(n)
		if len(strings.Fields(had[n])) != 2 {
			t.Fatalf("%s has the addresses %q, want two", n.name, had[n])
		}
	}
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL)
		n.startAgent()
		n.awaitReady()
		call(n, "ADD")
		if got := addresses(n); got != had[n] {
			t.Errorf("%s has %s after a restart, want %s", n.name, got, had[n])
		}
	}
	call(nodes[0], "DEL")
	if got := addresses(nodes[1]); got != had[nodes[1]] {
		t.Errorf("after DEL on the other node: %s, want %s", got, had[nodes[1]])
	}
	nodes[0].routed(nodes...)
	nodes[0].reaches(id, strings.Fields(had[nodes[1]])[0])
	for _, n := range nodes {
		n.checked()
	}
}
