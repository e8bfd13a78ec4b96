package pki

import (
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestReleased: the token and the certificate directory in testdata/released were made by
// the first released version. The token reads as it did; the directory opens, proves whose
// it is after its certificate has expired, and asks for another one.
func TestReleased(t *testing.T) {
	t.Parallel()
	from := filepath.Join("testdata", "released")
	text, err := os.ReadFile(filepath.Join(from, "token"))
	if err != nil {
		t.Fatal(err)
	}
	token, err := ParseToken(string(text))
	hash := token.SecretHash()
	if err != nil || token.ID != "b4cab7188b38d7bb" || token.Cluster != clusterA || token.Role != RoleServer ||
		!token.Expires.Equal(today.Add(time.Hour)) || hex.EncodeToString(hash[:4]) != "7b99c513" {
		t.Errorf("%v of %s, role %s, until %s, secret %x: %v", token, token.Cluster, token.Role, token.Expires, hash[:4], err)
	}
	dir := filepath.Join(t.TempDir(), "tls")
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(from, "tls"))); err != nil {
		t.Fatal(err)
	}
	s, err := Open(dir, Options{Now: func() time.Time { return today.Add(40 * 24 * time.Hour) }})
	if err != nil {
		t.Fatal(err)
	}
	if have, err := s.CAHash(); err != nil || have != token.CAHash {
		t.Errorf("the CA of the directory is not the token's: %v", err)
	}
	id, _ := s.Identity()
	if err := s.Check(); !errors.Is(err, ErrExpired) || id.Node != node2 || id.Role != RoleNode {
		t.Errorf("%v: %v", id, err)
	}
	csr, err := s.Request(id)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := s.Prove(csr)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.VerifyProof(proof, csr); err != nil || got != id {
		t.Errorf("proof of %v: %v, %v", id, got, err)
	}
}
