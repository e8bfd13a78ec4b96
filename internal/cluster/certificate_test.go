package cluster

import (
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// addFollower registers a member with the role node, and returns a certificate store for it whose
// certificate was signed at the given time.
func (s *served) addFollower(t *testing.T, name, address string, signed time.Time) (*pki.Store, pki.Identity) {
	t.Helper()
	id := pki.Identity{Cluster: lone.Cluster, Node: ipam.NodeID(strings.Repeat(name, 32)), Name: name, Role: pki.RoleNode}
	lone.Propose(t, s.p.Store,
		ipam.RegisterNode{Node: id.Node, Name: name, Address: address, Version: s.Registration().Version, Mode: ipam.ModeBridge, Role: ipam.RoleNode},
		ipam.ClaimSubnet{Node: id.Node, Network: ipam.DefaultNetwork})
	tls, err := pki.Open(filepath.Join(t.TempDir(), "tls"), pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	der, err := s.ca.Sign(mustRequest(t, tls, id), id, signed, pki.LeafLife)
	if err == nil {
		err = tls.Install(der, s.p.TLS.Roots())
	}
	if err != nil {
		t.Fatal(err)
	}
	return tls, id
}

func mustRequest(t *testing.T, tls *pki.Store, id pki.Identity) []byte {
	t.Helper()
	csr, err := tls.Request(id)
	if err != nil {
		t.Fatal(err)
	}
	return csr
}

func TestRenewByProof(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	renew := func(tls *pki.Store, id pki.Identity) error {
		der, err := membership.RenewByProof(t.Context(), tls, []string{a.address}, mustRequest(t, tls, id))
		if err != nil {
			return err
		}
		return tls.Install(der, nil)
	}
	ahead := time.Now().Add(40 * 24 * time.Hour)
	tls, id := a.addFollower(t, "b", "", ahead)
	if err := renew(tls, id); err != nil || tls.Check() != nil {
		t.Fatalf("renewal: %v, certificate: %v", err, tls.Check())
	}
	if now, _ := tls.Identity(); now != id {
		t.Errorf("it is %+v, was %+v", now, id)
	}
	if err := renew(tls, id); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a certificate that has begun: %v", err)
	}
	tls, id = a.addFollower(t, "c", "", ahead)
	lone.Propose(t, a.p.Store, ipam.RemoveNode{Node: id.Node})
	if err := renew(tls, id); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a removed node: %v", err)
	}
}

// TestRenewalGivesNothing: a node of role node has the leader do all that it may ask for
// about itself, and its next certificate says what the last one did. A server that makes it
// one changes that.
func TestRenewalGivesNothing(t *testing.T) { lone.Simulate(t, testRenewalGivesNothing) }

func testRenewalGivesNothing(t *testing.T) {
	const cluster = "0123456789abcdef0123456789abcdef"
	n := loneNode(t)
	if err := n.CreateCA(cluster); err != nil {
		t.Fatal(err)
	}
	p := &membership.Member{Self: n.Self, TLS: must(n.OpenTLS())}
	p.Store, _ = lone.Run(t, n.StoreConfig())
	admitter, watcher := joining.NewAdmitter(p, idle{}), n.Recovery.NewWatcher(p)
	member := ipam.RegisterNode{Node: "00000000000000000000000000000002", Name: "b", MachineID: "m", Address: "192.0.2.2:9640", Mode: ipam.ModeBridge, Role: ipam.RoleNode}
	if err := p.Ensure(t.Context(), member); err != nil {
		t.Fatal(err)
	}
	caller := peerapi.Caller{Node: member.Node, Name: member.Name, Role: api.RoleNode}
	renewed := func() pki.Identity {
		t.Helper()
		_, csr, err := pki.NewKeyAndCSR(pki.Identity{Cluster: cluster, Node: member.Node, Name: member.Name, Role: pki.RoleServer, Raft: true})
		if err != nil {
			t.Fatal(err)
		}
		chain, err := admitter.RenewCertificate(t.Context(), caller, csr)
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
			_ = p.Ensure(t.Context(), c) // what becomes of it does not matter
		}
		if id := renewed(); id.Role != pki.RoleNode || id.Raft {
			t.Fatalf("after %+v: %v of role %s, Raft: %t", c, id, id.Role, id.Raft)
		}
	}
	claim := peerapi.Claim{Name: member.Name, MachineID: member.MachineID, Address: member.Address, Mode: member.Mode, Empty: true}
	if _, err := watcher.Claim(t.Context(), caller, claim); err != nil {
		t.Fatal(err)
	}
	if id := renewed(); id.Role != pki.RoleNode || id.Raft {
		t.Errorf("after a claim: role %s, Raft: %t", id.Role, id.Raft)
	}
	if err := p.Ensure(t.Context(), as(ipam.RoleServer)); err != nil {
		t.Fatal(err)
	}
	if id := renewed(); id.Role != pki.RoleServer || !id.Raft {
		t.Errorf("made a server: role %s, Raft: %t", id.Role, id.Raft)
	}
}
