package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
)

// Proof shows that who sends a certificate request has the key of a certificate that the
// cluster signed for it before, expired or not. It holds for that request alone. The zero
// value proves nothing.
type Proof struct {
	Certificate []byte // DER
	Signature   []byte // of the request, by the certificate's key
}

// Prove returns the proof for a request of this node; the zero one where it has no
// certificate.
func (s *Store) Prove(csrDER []byte) (Proof, error) {
	m := s.current.Load()
	if m == nil {
		return Proof{}, nil
	}
	sum := sha256.Sum256(proven(csrDER))
	signature, err := m.tls.PrivateKey.(crypto.Signer).Sign(rand.Reader, sum[:], crypto.SHA256)
	return Proof{m.leaf.Raw, signature}, err
}

// VerifyProof returns whose certificate the proof is by, as it was when it was signed. The
// error wraps the sentinel of what is wrong: ErrNoCertificate for the zero Proof.
func (s *Store) VerifyProof(p Proof, csrDER []byte) (Identity, error) {
	m := s.current.Load()
	if m == nil || len(p.Certificate) == 0 {
		return Identity{}, ErrNoCertificate
	}
	leaf, err := x509.ParseCertificate(p.Certificate)
	if err != nil {
		return Identity{}, fmt.Errorf("%w: %w", ErrUntrusted, err)
	}
	id, err := verify([]*x509.Certificate{leaf}, m.roots, m.id.Cluster, x509.ExtKeyUsageClientAuth, leaf.NotBefore)
	if err != nil {
		return Identity{}, err
	}
	if err := leaf.CheckSignature(x509.ECDSAWithSHA256, proven(csrDER), p.Signature); err != nil {
		return Identity{}, fmt.Errorf("%w: proof of the key of %s: %w", ErrMismatch, id, err)
	}
	return id, nil
}

// proven is what is signed: nothing else that a node signs begins so.
func proven(csrDER []byte) []byte { return append([]byte("stellar.io/join-again\x00"), csrDER...) }
