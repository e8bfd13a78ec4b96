//go:build release

package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestRouteExport: with the exported routes a router leads other machines to the containers; FRR and
// BIRD take theirs.
func TestRouteExport(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bird", "vtysh")
	nodes := startClusterOf(t, 2, nodeOptions{})
	router := nodes[0].outside
	e := nodes[1].start(unique("there"))
	nodes[0].routed(nodes...)
	dir := t.TempDir()
	export := func(format string) string {
		t.Helper()
		file := filepath.Join(dir, format)
		if err := os.WriteFile(file, []byte(nodes[0].cli("route", "export", "--format", format)), 0o644); err != nil {
			t.Fatal(err)
		}
		return file
	}
	if out, err := router.Output("ping", "-c1", "-W1", e.Address); err == nil {
		t.Fatalf("the router knows the way already: %s", out)
	}
	for range 2 { // again after each change
		router.Run(t, "ip", "-batch", export("iproute2"))
	}
	router.Run(t, "ping", "-c1", "-W", pingWait, e.Address)
	for _, check := range [][]string{{"bird", "-p", "-c", export("bird")}, {"vtysh", "--dryrun", "-f", export("frr")}} {
		if out, err := exec.Command(check[0], check[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", check[0], err, out)
		}
	}
}
