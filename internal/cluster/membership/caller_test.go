package membership

import (
	"strings"
	"testing"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestRecord: a node that the state does not know has the rights of its certificate only
// while it may be the state that is wrong.
func TestRecord(t *testing.T) { lone.Simulate(t, testRecord) }

func testRecord(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	stranger := ipam.NodeID(strings.Repeat("1", 32))
	want := func(when string, id ipam.NodeID, m peerapi.Membership) {
		t.Helper()
		if _, got := p.Record(id); got != m {
			t.Errorf("%s: %s, want %s", when, got, m)
		}
	}
	want("before the state has caught up", stranger, peerapi.Member)
	if _, err := p.claimOnce(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	want("it has", stranger, peerapi.Unknown)
	want("itself", n.id.ID, peerapi.Member)
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 2})
	want("nodes claim what they have", stranger, peerapi.Member)
	lone.Propose(t, p.Store, ipam.EndReclaim{})
	want("the claims have ended", stranger, peerapi.Unknown)
	lone.Propose(t, p.Store, ipam.RegisterNode{Node: stranger, Name: "b", Mode: ipam.ModeBridge}, ipam.RemoveNode{Node: stranger})
	want("removed", stranger, peerapi.Removed)
	lone.Propose(t, p.Store, ipam.RaiseGeneration{Generation: 3})
	want("removed, and others claim", stranger, peerapi.Removed)
}
