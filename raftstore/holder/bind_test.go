package holder

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/ipam"
)

// TestOwnerOnAnotherNode: the refusal names the node, and that node keeps its lease.
func TestOwnerOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore(t, 24)
		other := ipam.NodeID(strings.Repeat("c", 32))
		claimed := store.must(
			ipam.RegisterNode{Node: other, Name: "original", MachineID: "original", Address: "192.0.2.9:9640", Mode: ipam.ModeBridge, Role: ipam.RoleServer},
			ipam.ClaimSubnet{Node: other, Network: ipam.DefaultNetwork})[1]
		fence := ipam.Fence{Node: other, Subnet: ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: claimed.Subnet}, Epoch: claimed.Epoch}
		theirs := claimed.Subnet.Addr().Next().Next()
		store.must(ipam.BindLease{Fence: fence, Addr: theirs, Owner: owner("web")})

		n := newNode(t, store)
		defer n.stop()
		if err := n.bindErr("web", ""); !errors.Is(err, ErrOwnerElsewhere) || !strings.Contains(err.Error(), "original") {
			t.Errorf("got %v, want ErrOwnerElsewhere and the node's name", err)
		}
		store.View(func(s *ipam.State) {
			if l, _ := s.LeaseByOwner(owner("web")); l.Addr != theirs {
				t.Errorf("the owner has %s, want %s", l.Addr, theirs)
			}
		})

		store.must(ipam.RemoveNode{Node: other, Force: true})
		if err := n.bindErr("web", ""); !errors.Is(err, ErrOwnerElsewhere) || !strings.Contains(err.Error(), "node rm "+string(other)+" --force --dead") {
			t.Errorf("got %v, want the command that ends the quarantine", err)
		}
		store.must(ipam.RemoveNode{Node: other, Force: true, Dead: true})
		if err := n.bindErr("web", ""); err != nil {
			t.Error(err)
		}
	})
}
