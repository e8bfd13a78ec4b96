package pki

import (
	"crypto/x509"
	"errors"
	"testing"
	"time"
)

// TestProof: the key of an expired certificate proves who asks, for the one request; the
// certificate alone, another's signature or another cluster's CA proves nothing.
func TestProof(t *testing.T) {
	t.Parallel()
	ca, twin := newCA(t, clusterA), newCA(t, clusterA)
	server, _ := newStore(t, ca)
	second := Identity{Cluster: clusterA, Node: node2, Name: "beta", Role: RoleNode}
	open := func(ca *CA) *Store {
		s, err := Open(t.TempDir(), Options{Now: func() time.Time { return today.Add(time.Hour) }})
		if err != nil {
			t.Fatal(err)
		}
		install(t, s, ca, second, today, time.Minute)
		return s
	}
	old, foreign := open(ca), open(twin)
	if err := old.Check(); !errors.Is(err, ErrExpired) {
		t.Fatal(err)
	}
	csr, err := old.Request(second)
	if err != nil {
		t.Fatal(err)
	}
	prove := func(s *Store) Proof {
		p, err := s.Prove(csr)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	good := prove(old)
	if id, err := server.VerifyProof(good, csr); err != nil || id != second {
		t.Errorf("%v, %v", id, err)
	}
	_, theirs, err := NewKeyAndCSR(second)
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		proof Proof
		csr   []byte
		want  error
	}{
		"none":                          {Proof{}, csr, ErrNoCertificate},
		"no certificate at all":         {Proof{Certificate: []byte{1}}, csr, ErrUntrusted},
		"another's request":             {good, theirs, ErrMismatch},
		"the certificate alone":         {Proof{Certificate: good.Certificate}, csr, ErrMismatch},
		"another node's certificate":    {Proof{prove(server).Certificate, good.Signature}, csr, ErrMismatch},
		"a CA with the cluster's name":  {prove(foreign), csr, ErrUntrusted},
		"a certificate of nobody's key": {Proof{sign(t, ca, second, today, 0).Raw, good.Signature}, csr, ErrMismatch},
	} {
		if id, err := server.VerifyProof(tt.proof, tt.csr); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, %v; want %v", name, id, err, tt.want)
		}
	}
	empty, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if p := prove(empty); p.Certificate != nil || p.Signature != nil {
		t.Error("a node without a certificate proves something")
	}
	if _, err := x509.ParseCertificate(good.Certificate); err != nil {
		t.Error(err)
	}
}
