//go:build release

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/cluster/pki"
)

// reissue gives n, whose agent is stopped, a certificate that was made at another
// time, signed with the key that from holds.
func (n *node) reissue(from *node, at time.Time, life time.Duration) {
	n.t.Helper()
	open := func(n *node) *pki.Store {
		s, err := pki.Open(filepath.Join(n.dir, "data", "tls"), pki.Options{})
		if err != nil {
			n.t.Fatal(err)
		}
		return s
	}
	ca, err := open(from).CA()
	if err != nil {
		n.t.Fatal(err)
	}
	s := open(n)
	id, _ := s.Identity()
	csr, err := s.Request(id)
	if err != nil {
		n.t.Fatal(err)
	}
	der, err := ca.Sign(csr, id, at, life)
	if err == nil {
		err = s.Install(der, nil)
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// TestCertificateExpired: a node was off for longer than its certificate lived. One
// that holds the CA's key helps itself; any other says what has happened, keeps what
// runs, and comes back with a token, as the node that it was. Later both renew in time.
func TestCertificateExpired(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	eps := []endpoint{a.start("one"), b.start("two")}
	a.leased(eps...)
	for _, n := range nodes {
		n.routed(nodes...)
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
	}
	if err := os.RemoveAll(filepath.Join(b.dir, "data", "tls", "ca.key")); err != nil { // with it, b would help itself
		t.Fatal(err)
	}
	past, life := time.Now().Add(-30*time.Minute), time.Minute
	b.reissue(a, past, life)
	a.reissue(a, past, life)
	b.mayLog = "certificate has expired"

	a.startAgent()
	a.awaitReady()
	a.awaitStatus("certificate OK")
	b.startAgent()
	b.awaitStatus("certificate has expired", "stellar cluster join")
	if e := b.await("two", "provisional"); e.Address != eps[1].Address {
		t.Errorf("%+v, was %+v", e, eps[1])
	}
	b.reaches("two", eps[0].Address)

	// Wrong ways are refused, and say why.
	if out, err := b.tryJoin(a, a.token()[:20]); err == nil || !strings.Contains(err.Error(), "token") {
		t.Errorf("half a token: %v %s", err, out)
	}
	if out, err := a.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), "already") {
		t.Errorf("a member in good standing joins again: %v %s", err, out)
	}
	if out, err := b.tryJoin(a, a.token()); err != nil || !strings.Contains(out, "172.16.4.0/22") {
		t.Fatalf("join again: %v\n%s\n%s", err, out, b.tail())
	}
	b.awaitStatus("certificate OK", "leader OK")
	e := b.start("three")
	a.leased(eps[0], eps[1], e)
	if out := a.cli("node", "ls"); strings.Count(out, "ready") != 2 || strings.Count(out, "\n") != 3 {
		t.Errorf("node ls:\n%s", out)
	}
	sameState(t, nodes)
	renewInTime(t, a, b)
}

// renewInTime gives both nodes certificates that live for two minutes. Each must get a new one at half of that, and
// they must reach each other afterwards.
func renewInTime(t *testing.T, a, b *node) {
	nodes, renewals := []*node{a, b}, map[*node]int{}
	count := func(n *node) int {
		log, _ := os.ReadFile(n.log)
		return strings.Count(string(log), "certificate renewed")
	}
	for _, n := range nodes {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		n.reissue(a, time.Now().Add(-50*time.Second), 2*time.Minute) // due in 10 to 22 s
		renewals[n] = count(n)
		n.startAgent()
	}
	for _, n := range nodes {
		n.eventually(n.name+" renews its certificate", func() error {
			if count(n) == renewals[n] {
				return errors.New("not yet")
			}
			return nil
		})
	}
	b.cli("ipam", "reserve", "172.30.0.0/22") // by the leader
	a.cli("ipam", "reserve", "172.16.4.77")   // by b
	sameState(t, nodes)
}
