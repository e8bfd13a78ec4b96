package membership

import (
	"crypto/x509"
	"testing"
)

// TestReleasedVacated checks that the statement that release a5a7b7d8 signed during a reset loads, and that its signature
// covers the text that a leader verifies today.
func TestReleasedVacated(t *testing.T) {
	t.Parallel()
	proof, err := ReadVacated("../../../testdata/raft/a5a7b7d8/b")
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(proof.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	// Package pki puts this prefix before each text that a node signs.
	signed := "stellar.io/join-again\x00" + vacatedStatement
	if err := certificate.CheckSignature(x509.ECDSAWithSHA256, []byte(signed), proof.Signature); err != nil {
		t.Error(err)
	}
}
