package holder

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// TestWaitsForItsClaim: a recovered state that lacks the subnet fences the holder only until the
// subnet is reclaimed.
func TestWaitsForItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		n.mustBind("x", "")
		fence := n.store.subnet().Fence()
		n.store.mu.Lock()
		n.store.state = ipam.New()
		n.store.mu.Unlock()
		n.store.must(ipam.InitCluster{ClusterID: cluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/16"), SubnetBits: 24},
			ipam.RaiseGeneration{Generation: 2})
		before := n.store.proposals()
		n.Audit()
		time.Sleep(time.Minute)
		if _, err := n.Status(); err != nil || n.store.proposals() != before {
			t.Errorf("while it waits: %v, %d proposals", err, n.store.proposals()-before)
		}
		if err := n.bindErr("y", ""); !errors.Is(err, ErrFenced) {
			t.Errorf("a bind meanwhile: %v", err)
		}
		n.store.must(ipam.RegisterNode{Node: testNode, Name: "a", Mode: ipam.ModeBridge}, ipam.ClaimHeld{Fence: fence}, ipam.EndReclaim{})
		time.Sleep(10 * time.Second)
		n.mustBind("y", "")
		if have := n.store.leases(); len(have) != 2 {
			t.Errorf("the replica has %v", have)
		}
	})
}

// TestRestoredClientStays: the journal does not know the address of a client that a restore has
// brought back, and releasing it would end the client.
func TestRestoredClientStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newFakeStore(t, 24))
		addr := netip.MustParseAddr("172.16.0.9")
		n.store.must(ipam.AddClient{Fence: n.store.subnet().Fence(), Addr: addr, Client: ipam.Client{Name: "phone", Key: [32]byte{1}}})
		n.Audit()
		time.Sleep(time.Minute)
		exists := false
		n.store.View(func(s *ipam.State) { _, _, exists = s.Client("phone") })
		if l, _ := n.Lookup(ipam.ClientOwner("phone")); !exists || l.Addr != addr {
			t.Errorf("client exists: %t, with %+v", exists, l)
		}
	})
}

// TestLostJournalKeepsHostnames: an interface says nothing of a name, so the replica does.
func TestLostJournalKeepsHostnames(t *testing.T) {
	t.Parallel()
	have := map[netip.Addr]ipam.Lease{host(2): {Addr: host(2), Owner: owner("x"), State: ipam.Attached, Hostname: "web", Static: true}}
	m := merge(mergeSubnet, nil, []Live{{host(2), owner("x")}}, have, time.Unix(1, 0))
	if len(m.changes) != 1 || m.changes[0].Hostname != "web" || !m.changes[0].Static {
		t.Errorf("the new journal gets %+v", m.changes)
	}
}
