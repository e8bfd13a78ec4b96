//go:build release

package integration

import (
	"strings"
	"testing"
)

// TestNamesRouted: without a bridge the same is answered at 169.254.1.1.
func TestNamesRouted(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{mode: "routed"})
	idA, idB := unique("ask"), unique("answer")
	n.start(idA)
	e := n.start(idB, "hostname", "Main")
	asks := n.asker(idA)
	asks.becomes("main"+inDefault, e.Address)
	if out := n.cli("dns", "query", "main"); !strings.Contains(out, e.Address) {
		t.Errorf("dns query: %s", out)
	}
	if err := n.containerd.Remove("default", idB); err != nil {
		t.Fatal(err)
	}
	asks.becomes("main" + inDefault)
}
