package raftstore

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// TestReleasedLevel7 checks that the current code reads the pins in the store of 02bc79ec. The expected state comes from
// that version's own output.
func TestReleasedLevel7(t *testing.T) { simulate(t, testReleasedLevel7) }

func testReleasedLevel7(t *testing.T) {
	r := runReleased(t, "02bc79ec")
	if got := r.Stats().SnapshotIndex; got != 22 {
		t.Errorf("snapshot index %d, want 22", got)
	}
	want := map[uint16]ipam.NameOwner{
		8000: {Node: "b", Project: "blue", Service: "site"},     // in the snapshot
		8001: {Node: "b", Project: "storage", Service: "files"}, // in the log after the snapshot
		8002: {},
	}
	got := map[uint16]ipam.NameOwner{}
	r.View(func(st *ipam.State) {
		for _, f := range st.PortForwards() {
			got[f.Port] = f.Pin
		}
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("pins by port (-want +got):\n%s", diff)
	}
}
