package recovery

import (
	"bytes"
	"errors"
	"net/netip"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestRestoreKeepsWhatIsOut: a node that came after the backup keeps its subnet, and
// its removal is not undone.
func TestRestoreKeepsWhatIsOut(t *testing.T) { lone.Simulate(t, testRestoreKeepsWhatIsOut) }

func testRestoreKeepsWhatIsOut(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	var backup bytes.Buffer
	if _, err := admin(p).SaveSnapshot(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	later := ipam.NodeID("00000000000000000000000000000001")
	gone := ipam.NodeID("00000000000000000000000000000002")
	lone.Propose(t, p.Store,
		ipam.RegisterNode{Node: later, Name: "b", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: later, Network: ipam.DefaultNetwork},
		ipam.RegisterNode{Node: gone, Name: "c", Mode: ipam.ModeBridge}, ipam.RemoveNode{Node: gone})
	file := backup.Bytes()

	for name, bad := range map[string][]byte{"truncated": file[:len(file)-3], "empty": nil, "foreign format": []byte("not a snapshot at all, whatever its name says, and long enough to be read as a header, which it is not: see the magic number")} {
		if _, err := admin(p).RestoreSnapshot(t.Context(), bytes.NewReader(bad), api.RestoreOptions{}); err == nil || p.cluster().Generation != 1 {
			t.Errorf("%s: %v, generation %d", name, err, p.cluster().Generation)
		}
	}

	done, err := admin(p).RestoreSnapshot(t.Context(), bytes.NewReader(file), api.RestoreOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if c := p.cluster(); done.Generation != 2 || c.Generation != 2 || !c.Reclaim || len(c.Networks) != 1 {
		t.Errorf("restored %+v, cluster %+v", done, c)
	}
	p.Store.View(func(s *ipam.State) {
		sub, ok := s.Subnet(ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.4.0/22")})
		if !ok || sub.Node != later || sub.State != ipam.Held {
			t.Errorf("the later node's subnet: %+v", sub)
		}
		if m, ok := s.Node(gone); !ok || !m.Removed {
			t.Errorf("the removed node: %+v, %v", m, ok)
		}
	})
	results, err := p.Store.Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{
		ipam.RegisterNode{Node: "00000000000000000000000000000003", Name: "d", Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: "00000000000000000000000000000003", Network: ipam.DefaultNetwork},
	}})
	if err != nil || !errors.Is(results[1].Err, ipam.ErrReclaiming) {
		t.Errorf("a subnet during the re-claim: %+v, %v", results, err)
	}
}
