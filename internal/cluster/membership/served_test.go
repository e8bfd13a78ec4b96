package membership

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

const servedCluster = "0123456789abcdef0123456789abcdef"

// served is a node whose port answers others on the loopback interface: certificates,
// port and store are real, and it has no containers and no kernel.
type served struct {
	*Self
	p       *Member
	address string
	ca      *pki.CA // of the cluster
}

// serveNode runs a node until the test ends. Without a first one it makes a cluster, else
// it becomes a member of that one's.
func serveNode(t *testing.T, name string, first *served) *served {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(name, ": ", err)
		}
	}
	l, err := peer.Listen(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"))
	check(err)
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName, cfg.Listen = t.TempDir(), name, netip.MustParseAddrPort(l.Addr().String())
	n, err := Load(options(cfg))
	check(err)
	n.tuneStore = func(c *raftstore.Config) {
		// The first node must stay the leader on a busy machine. Longer timeouts would delay
		// the heartbeats too, which replication waits for after a failure.
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 15*time.Second, 15*time.Second, 15*time.Second
		c.EnqueueTimeout, c.ShutdownTimeout = wait.Timeout, wait.Timeout
	}
	n.listening = early{cfg.Listen, l}
	s := &served{Self: n, address: l.Addr().String()}
	sc := n.StoreConfig()
	sc.Address = peer.RaftAddress(n.id.ID, s.address)
	if first == nil {
		check(n.makeCA(servedCluster))
		check(raftstore.Init(t.Context(), sc, ipam.Envelope{Commands: []ipam.Command{
			ipam.InitCluster{ClusterID: servedCluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		}}))
	} else {
		s.ca = first.ca
		check(n.certify(s.ca))
		check(raftstore.InitJoin(t.Context(), sc))
	}
	s.p, err = n.Open(t.Context(), nil)
	check(err)
	if first == nil {
		s.ca, err = s.p.tls.CA()
		check(err)
	}
	s.run(t)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	if first != nil {
		check(raftstore.Retry(ctx, func(ctx context.Context) error { return first.p.Store.AddServer(ctx, n.id.ID, sc.Address) }))
	}
	check(s.p.Store.WaitLeader(ctx))
	for {
		if _, err = s.p.claimOnce(ctx, 0); err == nil || ctx.Err() != nil {
			break
		}
	}
	check(err)
	return s
}

// certify gets the node its certificate.
func (n *Self) certify(ca *pki.CA) error {
	tls, err := n.openTLS()
	if err != nil {
		return err
	}
	id := n.identity(servedCluster, pki.RoleServer)
	csr, err := tls.Request(id)
	if err != nil {
		return err
	}
	der, err := ca.Sign(csr, id, time.Now(), certLife)
	if err != nil {
		return err
	}
	roots, err := pki.ParseCerts(ca.CertPEM())
	if err != nil {
		return err
	}
	return tls.Install(der, roots)
}

// run serves until the test ends. What an operator asks is let in, and not done.
func (s *served) run(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	g, ctx := errgroup.WithContext(ctx)
	s.p.Serve(ctx, g, http.NotFoundHandler())
	t.Cleanup(func() {
		cancel()
		if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// awaitVoters waits until the leader has made voters of as many.
func (s *served) awaitVoters(t *testing.T, count int) {
	t.Helper()
	s.await(t, "voters", func() bool { return s.p.Store.Stats().Voters == count })
}

func (s *served) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	wait.Until(t, s.id.Name+": "+what, func() error {
		if !ok() {
			return errors.New("still false")
		}
		return nil
	})
}
