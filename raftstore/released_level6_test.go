package raftstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// These container IDs appear in the store of a5a7b7d8. The lease of the removed container is cooling.
const (
	level6Web     = "a40bc09b529f7605dac9e6b9f408b0dae9328d0240814cb8dbd65b5593221292"
	level6Removed = "dbe5ba57ff851d7b127cc875fdf40a0d26d922a3748b3c78f1c321a9dc632c4e"
)

// TestReleasedLevel6 checks that the current code reads the store of a5a7b7d8, with its allow-lists, overriding records,
// exits and external services. The expected state comes from that version's own output.
func TestReleasedLevel6(t *testing.T) { simulate(t, testReleasedLevel6) }

func testReleasedLevel6(t *testing.T) {
	r := runReleased(t, "a5a7b7d8")
	if got := r.Stats().SnapshotIndex; got != 34 {
		t.Errorf("snapshot index %d, want 34", got)
	}
	want := []string{
		// The snapshot has these records.
		`node a at 192.0.2.1:9640, version a5a7b7d8, level 6`,
		`node b at 192.168.1.12:9640, version a5a7b7d8, level 6`,
		`network default 10.64.0.0/12 in /22, internal false, namespaces "*"`,
		`network default allows private, discovery false`,
		`network shop-default 10.79.252.0/22 in /24, internal false, namespaces "default"`,
		`network shop-default allows none, discovery true`,
		`network shop-default has the exit a`,
		`network staging 10.79.224.0/20 in /26, internal false, namespaces "default moby"`,
		`network staging allows private, discovery false`,
		`lease 10.79.252.2 in 10.79.252.0/24 of ` + level6Web,
		`lease 10.79.252.3 in 10.79.252.0/24 of ` + level6Removed,
		`lease 10.79.252.4 in 10.79.252.0/24 of nas`,
		`service web at 10.79.252.2, port 0, ready true`,
		`project shop: services "old,web", named "", volumes "", uses ""`,
		`project _docker_shop-default: services "", named "", volumes "", uses "connected:shop_default"`,
		`record *.home.example.com: shop-web-1.shop-default.stellar.internal`,
		`record *.home.example.com overrides a public name`,
		`port 8000 of a, count 1, protocol 6, private false, to shop-web-1:80 in shop-default`,
		`port 8000 admits "203.0.113.0/24"`,
		`port 5001 of a, count 1, protocol 6, private false, to nas:5001 in shop-default`,
		// The log entries after the snapshot remove the exit of staging, and add the following records.
		`network mail 10.79.208.0/20 in /26, internal false, namespaces "default moby"`,
		`network mail allows private, discovery false`,
		`network mail has the exit a`,
		`lease 10.79.252.5 in 10.79.252.0/24 of assistant`,
		`port 5001 admits "private"`,
		`port 2222 of a, count 1, protocol 6, private false, to shop-web-1:22 in shop-default`,
		`port 2222 admits "192.0.2.0/24,198.51.100.7/32"`,
		`record nas.example.com: 192.168.1.50`,
		`record nas.example.com overrides a public name`,
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		got := slices.Concat(listState(st), listLevel4(st), listLevel5(st), listLevel6(st))
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}

// listLevel6 formats the state that came with level 6: allow-lists, overriding records and exits.
func listLevel6(st *ipam.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, f := range st.PortForwards() {
		add("port %d admits %q", f.Port, f.AllowFrom)
	}
	for name := range st.Names() {
		if st.Overrides(name) {
			add("record %s overrides a public name", name)
		}
	}
	for _, exit := range st.Exits() {
		add("network %s has the exit %s", exit.Network, exit.Node)
	}
	return lines
}
