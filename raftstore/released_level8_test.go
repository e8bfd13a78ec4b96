package raftstore

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// TestReleasedLevel8 checks that the current code reads the pins and the decisions about voters in the store of 28fd888c.
// The expected state comes from that version's own output.
func TestReleasedLevel8(t *testing.T) { simulate(t, testReleasedLevel8) }

func testReleasedLevel8(t *testing.T) {
	type pin struct {
		Target ipam.NameOwner
		Chosen bool
	}
	type content struct {
		Pins    map[uint16]pin
		Voters  int
		Demoted []string
	}
	want := content{
		Pins: map[uint16]pin{
			8000: {ipam.NameOwner{Node: "b", Project: "green", Service: "site"}, true},
			8001: {ipam.NameOwner{Node: "b", Project: "storage", Service: "files"}, false},
			8007: {ipam.NameOwner{Node: "b", Project: "blue", Service: "site"}, true}, // in the log after the snapshot
			5001: {}, 8002: {}, 8003: {}, 8004: {}, 8005: {}, 8006: {},
		},
		Voters:  5,
		Demoted: []string{"g"},
	}
	got := content{Pins: map[uint16]pin{}}
	runReleased(t, "28fd888c").View(func(st *ipam.State) {
		for _, f := range st.PortForwards() {
			got.Pins[f.Port] = pin{f.Pin, f.PinChosen}
		}
		got.Voters = st.VoterTarget()
		for n := range st.Nodes() {
			if st.Demoted(n.ID) {
				got.Demoted = append(got.Demoted, n.Name)
			}
		}
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("state (-want +got):\n%s", diff)
	}
}
