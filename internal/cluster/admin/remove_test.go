package admin

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestExposedSecrets: what a removed server can know is named, and revoked when nobody knows
// what it does; of a dead one nothing is said.
func TestExposedSecrets(t *testing.T) { lone.Simulate(t, testExposedSecrets) }

func testExposedSecrets(t *testing.T) {
	n := loneNode(t)
	p, _ := runStore(t, n)
	token := func(id string, expires int64) ipam.CreateToken {
		return ipam.CreateToken{ID: strings.Repeat(id, 16), SecretHash: [32]byte{1}, Role: ipam.RoleNode, Expires: expires, Now: 1}
	}
	m := ipam.Node{Name: "gone", Role: ipam.RoleServer}
	if revoke, warnings := p.exposedSecrets(m, true); len(revoke) != 0 || len(warnings) != 1 || !strings.Contains(warnings[0], "CA") {
		t.Errorf("without tokens: %v, %q", revoke, warnings)
	}
	lone.Propose(t, p.Store, token("a", 1<<40), token("b", 2), token("c", 1<<40), ipam.RevokeToken{ID: strings.Repeat("c", 16)})
	valid := strings.Repeat("a", 16)
	if revoke, warnings := p.exposedSecrets(m, false); len(revoke) != 0 || len(warnings) != 2 || !strings.Contains(warnings[1], valid+":") {
		t.Errorf("in order: %v, %q", revoke, warnings)
	}
	revoke, warnings := p.exposedSecrets(m, true)
	if len(revoke) != 1 || revoke[0] != (ipam.RevokeToken{ID: valid}) || len(warnings) != 2 || !strings.Contains(warnings[1], valid) {
		t.Errorf("by force: %v, %q", revoke, warnings)
	}
}

// TestCheckRemoval checks that the check agrees with the removal, and changes nothing.
func TestCheckRemoval(t *testing.T) { lone.Simulate(t, testCheckRemoval) }

func testCheckRemoval(t *testing.T) {
	const other = ipam.NodeID("00000000000000000000000000000002")
	p, _ := runStore(t, loneNode(t))
	self, backend := p.Identity().ID, Backend{Ready: func() (*Parts, error) { return p, nil }}
	runContainer := func(id ipam.NodeID) {
		var subnet ipam.Subnet
		p.View(func(s *ipam.State) { subnet, _ = s.SubnetIn(ipam.DefaultNetwork, id) })
		lone.Propose(t, p.Store, ipam.BindLease{
			Fence: ipam.Fence{Subnet: subnet.SubnetKey, Node: id, Epoch: subnet.Epoch}, Addr: subnet.Prefix.Addr().Next().Next(),
			Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: string(id), Created: 1, Interface: "eth0"},
		})
	}
	want := func(what string, r api.NodeRemoval, refused bool) {
		t.Helper()
		err := backend.CheckRemoval(t.Context(), r)
		if (err != nil) != refused || p.Node(ipam.NodeID(r.Node)).Removed || p.CutOff() != nil {
			t.Fatalf("%s: the check returns %v, or has removed the node", what, err)
		}
		if !refused {
			return
		}
		if _, refusal := backend.RemoveNode(t.Context(), r); refusal == nil || refusal.Error() != err.Error() {
			t.Errorf("%s: the check returns %v, and the removal %v", what, err, refusal)
		}
	}
	want("an empty, only node", api.NodeRemoval{Node: string(self)}, false)
	runContainer(self)
	want("the only node with a container", api.NodeRemoval{Node: string(self)}, true)
	want("the only node, by force", api.NodeRemoval{Node: string(self), Force: true}, false)
	lone.Propose(t, p.Store, ipam.RegisterNode{Node: other, Name: "b", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: other, Network: ipam.DefaultNetwork})
	want("the last voter", api.NodeRemoval{Node: string(self), Force: true}, true)
	want("an empty node", api.NodeRemoval{Node: string(other)}, false)
	runContainer(other)
	want("a node with a container", api.NodeRemoval{Node: string(other)}, true)
	want("by force", api.NodeRemoval{Node: string(other), Force: true}, false)
}
