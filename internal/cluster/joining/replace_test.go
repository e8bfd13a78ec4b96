package joining

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestReplaceNamesClients: a machine that takes its own place keeps its clients and host names,
// also beside an older member; another is told which clients it has cut off.
func TestReplaceNamesClients(t *testing.T) {
	t.Parallel()
	for _, version := range []ipam.Version{ipam.VersionOf("new"), "old (level 2)"} {
		synctest.Test(t, func(t *testing.T) { testReplaceNamesClients(t, version) })
	}
}

func testReplaceNamesClients(t *testing.T, otherMember ipam.Version) {
	p, _ := runStore(t, loneNode(t))
	own, _, err := p.AwaitSubnet(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lone.Propose(t, p.Store, ipam.AddClient{Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.9"), Client: ipam.Client{Name: "laptop", Key: [32]byte{1}}})
	web := ipam.BindLease{
		Fence: own.Subnet.Fence(), Addr: netip.MustParseAddr("172.16.0.2"), Hostname: "web",
		Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "x", Interface: "eth0"},
	}
	lone.Propose(t, p.Store, web, ipam.RegisterNode{Node: ipam.NodeID(strings.Repeat("d", 32)), Name: "d", Mode: ipam.ModeBridge, Version: otherMember})
	gone := ipam.Node{ID: p.Identity().ID}
	for i, resume := range []bool{true, false} {
		id := ipam.NodeID(strings.Repeat("bc"[i:i+1], 32))
		token := ipam.CreateToken{ID: string(id[:16]), SecretHash: [32]byte{1}, Role: ipam.RoleServer, Expires: 2, Now: 1}
		lone.Propose(t, p.Store, token)
		j := admission{gone: gone, command: ipam.JoinNode{
			RegisterNode: ipam.RegisterNode{Node: id, Name: "a", Mode: ipam.ModeBridge, Version: ipam.VersionOf("new")},
			TokenID:      token.ID, SecretHash: token.SecretHash, KeyHash: [32]byte{2}, Now: 1, Network: ipam.DefaultNetwork, Replace: "a",
		}}
		former, want := gone.ID, ""
		if !resume {
			former, want = "", "laptop"
		}
		err := p.proposeJoin(t.Context(), &j, former)
		if err != nil || strings.Join(j.cutOff, " ") != want {
			t.Errorf("resume %t: %v; cut off: %v", resume, err, j.cutOff)
		}
		p.Store.View(func(s *ipam.State) {
			if l, _ := s.Lease(web.Addr); (l.Hostname == "web") != resume {
				t.Errorf("resume %t beside version %s: %+v", resume, otherMember, l)
			}
		})
		gone.ID = id
	}
}
