package membership

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// addFollower registers a member with the role node, and returns a certificate store for it whose
// certificate was signed at the given time.
func (s *served) addFollower(t *testing.T, name, address string, signed time.Time) (*pki.Store, pki.Identity) {
	t.Helper()
	id := pki.Identity{Cluster: servedCluster, Node: ipam.NodeID(strings.Repeat(name, 32)), Name: name, Role: pki.RoleNode}
	s.p.mustPropose(t,
		ipam.RegisterNode{Node: id.Node, Name: name, Address: address, Version: s.member().Version, Mode: ipam.ModeBridge, Role: ipam.RoleNode},
		ipam.ClaimSubnet{Node: id.Node, Network: ipam.DefaultNetwork})
	tls, err := pki.Open(filepath.Join(t.TempDir(), "tls"), pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	der, err := s.ca.Sign(mustRequest(t, tls, id), id, signed, certLife)
	if err == nil {
		err = tls.Install(der, s.p.tls.Roots())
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
		der, err := renewByProof(t.Context(), tls, []string{a.address}, mustRequest(t, tls, id))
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
	a.p.mustPropose(t, ipam.RemoveNode{Node: id.Node})
	if err := renew(tls, id); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a removed node: %v", err)
	}
}
