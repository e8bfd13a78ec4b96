package admin

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// wantSelf fails the test unless the node lists itself, once.
func (p *Parts) wantSelf(t *testing.T, status string, subnet netip.Prefix) {
	t.Helper()
	all, err := Backend{Ready: func() (*Parts, error) { return p, nil }}.Nodes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var self []api.Node
	for _, m := range all {
		if m.Self {
			self = append(self, m)
		}
	}
	if len(self) != 1 || self[0].Name != p.Identity().Name || self[0].Status != status || self[0].Subnet != subnet {
		t.Errorf("the node itself is listed as %+v, want it %s with %s", self, status, subnet)
	}
}

// TestNodeWithoutAReplicaListsItself: killed after its removal, a node that nobody speaks
// to any more has nothing of the state, and knows who it is.
func TestNodeWithoutAReplicaListsItself(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p, _ := runStore(t, loneNode(t))
		h, _, err := p.AwaitSubnet(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if p.Store, err = raftstore.Open(loneNode(t).StoreConfig()); err != nil { // has applied nothing
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Store.Close() }) // it never ran
		p.wantSelf(t, api.NodeJoining, h.Subnet.Prefix)
		p.SetFence(membership.ErrRemoved, membership.Incarnation{})
		p.wantSelf(t, api.NodeFenced, h.Subnet.Prefix)
	})
}

// TestRemovedNodeListsItself: `cluster leave` asks for it, also after a restart.
func TestRemovedNodeListsItself(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		n := loneNode(t)
		p, stop := runStore(t, n)
		h, _, err := p.AwaitSubnet(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		lone.Propose(t, p.Store, ipam.RemoveNode{Node: n.Identity().ID, Force: true, Dead: true})
		stop()
		p, _ = runStore(t, n)
		if _, _, err := p.AwaitSubnet(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.wantSelf(t, api.NodeFenced, h.Subnet.Prefix)
	})
}

func TestRemovedNodeHasNoMode(t *testing.T) {
	t.Parallel()
	if got := describeNode(ipam.New(), ipam.Node{Name: "old", Removed: true}, ipam.Subnet{}, false, false); got.Mode != "" {
		t.Errorf("got the mode %q", got.Mode)
	}
}
