package raftstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// TestReleasedLevel9 checks that the current code reads the store of 17c3baa8, whose agent was killed. The expected state
// comes from the commands that made the store, and from that version's own output.
func TestReleasedLevel9(t *testing.T) { simulate(t, testReleasedLevel9) }

func testReleasedLevel9(t *testing.T) {
	r := runReleased(t, "17c3baa8")
	if got := r.Stats().SnapshotIndex; got != 33 {
		t.Errorf("snapshot index %d, want 33", got)
	}
	want := []string{
		// The snapshot has these records.
		`mq has the host name "rabbit1", ports "amqp:5672,gossip:7946/udp", HTTP probe false`,
		`port 8000 is pinned to "report" in namespace batch on b, masquerade false`,
		`port 5001 is pinned to "nas" in namespace stellar-external on b, masquerade true`,
		// The entries after the snapshot are only in raft.wal. They replace encrypt=auto, and move the pin of port 8001
		// from api-1, which they remove.
		`encrypt remote`,
		`db has the host name "pg1", ports "postgres:5432", HTTP probe false`,
		`api-2 has the host name "", ports "", HTTP probe true`,
		`port 8001 is pinned to "api-2" in namespace default on b, masquerade false`,
		`port 8002 is pinned to "pg1" in namespace default on b, masquerade true`,
	}
	for i := 1; i <= 40; i++ {
		want = append(want, fmt.Sprintf("record pool%d has 50 addresses", i))
	}
	slices.Sort(want)
	r.View(func(st *ipam.State) {
		if diff := cmp.Diff(want, listLevel9(st)); diff != "" {
			t.Errorf("state (-want +got):\n%s", diff)
		}
	})
}

// listLevel9 formats the state that came with level 9, and the size of each DNS record. The lines are sorted.
func listLevel9(st *ipam.State) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	add("encrypt %s", st.Setting(ipam.SettingEncrypt))
	for _, f := range st.PortForwards() {
		add("port %d is pinned to %q in namespace %s on %s, masquerade %t", f.Port, f.Pin.Name, f.Pin.Namespace, f.Pin.Node, f.Masquerade)
	}
	for sub := range st.Subnets() {
		for l := range st.Leases(sub.Fence().Subnet) {
			if n := st.LeaseNames(l); n.Hostname != "" || n.Ports != "" || n.HTTPProbe {
				add("%s has the host name %q, ports %q, HTTP probe %t", l.Owner.ID, n.Hostname, n.Ports, n.HTTPProbe)
			}
		}
	}
	for name, value := range st.Names() {
		add("record %s has %d addresses", name, len(strings.Fields(value)))
	}
	slices.Sort(lines)
	return lines
}
