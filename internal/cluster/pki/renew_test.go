package pki

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const fortyDays = 40 * 24 * time.Hour

// renewing runs the renewal of a store whose clock is ahead by own, with a signer whose clock is
// ahead by signer. The CA and the first certificate are made by the signer's clock.
func renewing(t *testing.T, own, signer *atomic.Int64) *Store {
	t.Helper()
	now := func(ahead *atomic.Int64) time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	ca, err := NewCA(clusterA, now(signer))
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(filepath.Join(t.TempDir(), "tls"), Options{Now: func() time.Time { return now(own) }, ClockPoll: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	install(t, s, ca, identity(), now(signer), 0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.RunRenewal(t.Context(), func(_ context.Context, csr []byte) ([]byte, error) { // ends with the test
			return ca.Sign(csr, identity(), now(signer), 0)
		})
	}()
	t.Cleanup(func() { <-done })
	return s
}

// The whole cluster, CA included, was made while the clock was ahead.
func TestRenewalWhenNotValidYet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		ahead.Store(int64(fortyDays))
		s := renewing(t, &ahead, &ahead)
		time.Sleep(time.Hour)
		ahead.Store(0)
		time.Sleep(2 * time.Minute)
		if _, err := s.VerifyClient(tls.ConnectionState{PeerCertificates: []*x509.Certificate{s.current.Load().leaf}}); err != nil {
			t.Errorf("after the clock was put right: %v", err)
		}
	})
}

func TestRenewalKeepsAValidCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var own, signer atomic.Int64
		s := renewing(t, &own, &signer)
		signer.Store(int64(fortyDays))
		time.Sleep(LeafLife*6/10 + time.Hour)
		if err := s.Check(); err != nil {
			t.Errorf("with a signer whose clock is ahead: %v", err)
		}
	})
}
