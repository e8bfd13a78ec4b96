package membership

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// TestRecord: a node that the state does not know has the rights of its certificate only
// while it may be the state that is wrong.
func TestRecord(t *testing.T) { simulate(t, testRecord) }

func testRecord(t *testing.T) {
	n := lone(t)
	p, _ := n.runStore(t)
	stranger := ipam.NodeID(strings.Repeat("1", 32))
	want := func(when string, id ipam.NodeID, m peerapi.Membership) {
		t.Helper()
		if _, got := p.record(id); got != m {
			t.Errorf("%s: %s, want %s", when, got, m)
		}
	}
	want("before the state has caught up", stranger, peerapi.Member)
	if _, err := p.claimOnce(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	want("it has", stranger, peerapi.Unknown)
	want("itself", n.id.ID, peerapi.Member)
	p.mustPropose(t, ipam.RaiseGeneration{Generation: 2})
	want("nodes claim what they have", stranger, peerapi.Member)
	p.mustPropose(t, ipam.EndReclaim{})
	want("the claims have ended", stranger, peerapi.Unknown)
	p.mustPropose(t, ipam.RegisterNode{Node: stranger, Name: "b", Mode: ipam.ModeBridge}, ipam.RemoveNode{Node: stranger})
	want("removed", stranger, peerapi.Removed)
	p.mustPropose(t, ipam.RaiseGeneration{Generation: 3})
	want("removed, and others claim", stranger, peerapi.Removed)
}

// TestAftermath: what a removed server can know is named, and revoked when nobody knows
// what it does; of a dead one nothing is said.
func TestAftermath(t *testing.T) { simulate(t, testAftermath) }

func testAftermath(t *testing.T) {
	n := lone(t)
	p, _ := n.runStore(t)
	token := func(id string, expires int64) ipam.CreateToken {
		return ipam.CreateToken{ID: strings.Repeat(id, 16), SecretHash: [32]byte{1}, Role: ipam.RoleNode, Expires: expires, Now: 1}
	}
	m := ipam.Node{Name: "gone", Role: ipam.RoleServer}
	if revoke, warnings := p.aftermath(m, true); len(revoke) != 0 || len(warnings) != 1 || !strings.Contains(warnings[0], "CA") {
		t.Errorf("without tokens: %v, %q", revoke, warnings)
	}
	p.mustPropose(t, token("a", 1<<40), token("b", 2), token("c", 1<<40), ipam.RevokeToken{ID: strings.Repeat("c", 16)})
	valid := strings.Repeat("a", 16)
	if revoke, warnings := p.aftermath(m, false); len(revoke) != 0 || len(warnings) != 2 || !strings.Contains(warnings[1], valid+":") {
		t.Errorf("in order: %v, %q", revoke, warnings)
	}
	revoke, warnings := p.aftermath(m, true)
	if len(revoke) != 1 || revoke[0] != (ipam.RevokeToken{ID: valid}) || len(warnings) != 2 || !strings.Contains(warnings[1], valid) {
		t.Errorf("by force: %v, %q", revoke, warnings)
	}
}

// BenchmarkRights is what a request costs for the judgement of who sent it.
func BenchmarkRights(b *testing.B) {
	n := lone(b)
	p, _ := n.runStore(b)
	other := peer.Peer{Identity: pki.Identity{Node: n.id.ID, Name: "a", Role: pki.RoleServer, Raft: true}, Protocol: peer.API, Inbound: true, Generation: 1}
	for b.Loop() {
		if c := p.rights(other); c.Role != api.RoleServer || c.Membership != "" {
			b.Fatal(c)
		}
	}
}
