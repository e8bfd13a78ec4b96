package membership

import (
	"crypto/x509"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// TestRenewalGivesNothing: a node of role node has the leader do all that it may ask for
// about itself, and its next certificate says what the last one did. A server that makes it
// one changes that.
func TestRenewalGivesNothing(t *testing.T) { simulate(t, testRenewalGivesNothing) }

func testRenewalGivesNothing(t *testing.T) {
	const cluster = "0123456789abcdef0123456789abcdef"
	n := lone(t)
	if err := n.makeCA(cluster); err != nil {
		t.Fatal(err)
	}
	p, _ := n.runStore(t)
	n.withHolder(t, p)
	var err error
	if p.tls, err = n.openTLS(); err != nil {
		t.Fatal(err)
	}
	member := ipam.RegisterNode{Node: "00000000000000000000000000000002", Name: "b", MachineID: "m", Address: "192.0.2.2:9640", Mode: ipam.ModeBridge, Role: ipam.RoleNode}
	if err := p.ensure(t.Context(), member); err != nil {
		t.Fatal(err)
	}
	caller := peerapi.Caller{Node: member.Node, Name: member.Name, Role: api.RoleNode}
	renewed := func() pki.Identity {
		t.Helper()
		_, csr, err := pki.NewKeyAndCSR(pki.Identity{Cluster: cluster, Node: member.Node, Name: member.Name, Role: pki.RoleServer, Raft: true})
		if err != nil {
			t.Fatal(err)
		}
		chain, err := p.RenewCertificate(t.Context(), caller, csr)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := x509.ParseCertificate(chain[0])
		if err != nil {
			t.Fatal(err)
		}
		id, err := pki.IdentityOf(cert)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	as := func(role ipam.Role) ipam.RegisterNode { m := member; m.Role = role; return m }
	for _, c := range []ipam.Command{
		as(0), as(ipam.RoleServer), as(ipam.RoleNode), ipam.UpdateNode{Node: member.Node, Address: "192.0.2.1:9640", Version: "v9"},
		ipam.JoinNode{RegisterNode: as(ipam.RoleServer), TokenID: "0000000000000001"}, ipam.ClaimSubnet{Node: member.Node, Network: ipam.DefaultNetwork},
	} {
		f := raftstore.Forwarded{Node: member.Node, Kind: raftstore.ForwardPropose, Envelope: ipam.Envelope{Commands: []ipam.Command{c}}}
		if peerapi.CheckForward(caller, f) == nil {
			_ = p.ensure(t.Context(), c) // what becomes of it does not matter
		}
		if id := renewed(); id.Role != pki.RoleNode || id.Raft {
			t.Fatalf("after %+v: %v of role %s, Raft: %t", c, id, id.Role, id.Raft)
		}
	}
	claim := peerapi.Claim{Name: member.Name, MachineID: member.MachineID, Address: member.Address, Mode: member.Mode, Empty: true}
	if _, err := p.Claim(t.Context(), caller, claim); err != nil {
		t.Fatal(err)
	}
	if id := renewed(); id.Role != pki.RoleNode || id.Raft {
		t.Errorf("after a claim: role %s, Raft: %t", id.Role, id.Raft)
	}
	if err := p.ensure(t.Context(), as(ipam.RoleServer)); err != nil {
		t.Fatal(err)
	}
	if id := renewed(); id.Role != pki.RoleServer || !id.Raft {
		t.Errorf("made a server: role %s, Raft: %t", id.Role, id.Raft)
	}
}
