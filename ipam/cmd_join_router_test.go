package ipam

import (
	"strings"
	"testing"
)

// TestJoinRouter: a router is a member with neither a subnet nor a vote, once for each token.
func TestJoinRouter(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	token := CreateToken{ID: "00000000000000aa", SecretHash: hashOf(1), Role: RoleServer, Expires: 100, Now: 1}
	other := CreateToken{ID: "00000000000000bb", SecretHash: hashOf(2), Role: RoleNode, Expires: 100, Now: 1}
	ok(t, s, token, other, Set{SettingEncrypt, EncryptAlways}) // the cluster has the level
	join := JoinRouter{
		RegisterNode: RegisterNode{Node: nodeID(7), Name: "gw", MachineID: "m7", Address: "192.168.1.2:9640", Version: VersionOf("v1"), Mode: ModeBridge},
		TokenID:      token.ID, SecretHash: token.SecretHash, KeyHash: hashOf(9), Now: 2,
	}
	change := func(by func(*JoinRouter)) JoinRouter {
		c := join
		by(&c)
		return c
	}
	refused(t, s, ErrTokenInvalid, change(func(c *JoinRouter) { c.SecretHash = hashOf(3) }))
	refused(t, s, ErrTokenExpired, change(func(c *JoinRouter) { c.Now = 100 }))
	refused(t, s, ErrInvalid, change(func(c *JoinRouter) { c.KeyHash = [32]byte{} }))
	refused(t, s, ErrInvalid, change(func(c *JoinRouter) { c.Role = RoleServer }))
	ok(t, s, join, join)
	used := refused(t, s, ErrTokenUsed, change(func(c *JoinRouter) { c.Node, c.Name = nodeID(8), "gw2" }))
	if !strings.Contains(used.Err.Error(), "node gw;") {
		t.Errorf("the refusal does not name the token's user: %v", used.Err)
	}
	m, _ := s.Node(nodeID(7))
	if _, holds := s.SubnetIn(DefaultNetwork, m.ID); m.Role != RoleRouter || holds {
		t.Errorf("the router is %+v, with a subnet: %t", m, holds)
	}
	again := change(func(c *JoinRouter) {
		c.TokenID, c.SecretHash, c.Address = other.ID, other.SecretHash, "192.168.1.3:9640"
	})
	if known, again, err := again.Judge(s); !known || again || err != nil {
		t.Errorf("a fresh token: known %t, again %t, %v", known, again, err)
	}
	ok(t, s, again)
	if m, _ := s.Node(nodeID(7)); m.Address != "192.168.1.3:9640" || m.Role != RoleRouter {
		t.Errorf("with a fresh token it is %+v", m)
	}
	node, _ := s.Node(nodeID(1))
	ok(t, s, CreateToken{ID: "00000000000000cc", SecretHash: hashOf(4), Role: RoleServer, Expires: 100, Now: 1})
	refused(t, s, ErrNodeExists, change(func(c *JoinRouter) {
		c.TokenID, c.SecretHash, c.Node, c.Name, c.MachineID = "00000000000000cc", hashOf(4), node.ID, node.Name, node.MachineID
	}))
	if err := s.Check(); err != nil {
		t.Error(err)
	}
	ok(t, s, RemoveNode{Node: nodeID(7)})
}
