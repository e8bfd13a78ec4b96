package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// options are those of a node whose phases, fences and meters nobody observes.
func options(c config.Config) membership.Options {
	return membership.Options{
		Config: c, Logger: slog.New(slog.DiscardHandler), Meters: unread{}, Phase: func(string) {}, Fenced: func(error) {},
	}
}

func mustLoad(t *testing.T, c config.Config) *Local {
	t.Helper()
	n, err := Load(options(c), idle{})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// loneNode is a node with a store of its own and nothing else: no port, no kernel.
func loneNode(t *testing.T) *Local {
	t.Helper()
	n := mustLoad(t, lone.Config(t))
	lone.Init(t, n.StoreConfig(), n.Registration())
	return n
}

// idle is a machine that nothing else uses.
type idle struct{}

func (idle) Ranges(netip.Prefix) ([]joining.Range, error)             { return nil, nil }
func (idle) DockerPools() []netip.Prefix                              { return nil }
func (idle) InUse(netip.Prefix) []inuse.Use                           { return nil }
func (idle) Leftovers(context.Context) ([]membership.Leftover, error) { return nil, nil }
func (idle) Closed(context.Context, netip.Addr, netip.AddrPort) (string, string, error) {
	return "", "", nil
}

type unread struct{}

func (unread) Proposed(time.Duration, error)                {}
func (unread) Requested(string, string, time.Duration, int) {}
func (unread) Serving(h http.Handler) http.Handler          { return h }

// served is a node whose port answers others on the loopback interface: certificates,
// port and store are real, and it has no containers and no kernel.
type served struct {
	*Local
	p       *Member
	address string
	ca      *pki.CA // of the cluster

	running context.Context // ends when the node stops or fails
	stop    func() error    // stops the node, and returns the error with which it has failed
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
	cfg.DataDir, cfg.NodeName, cfg.Listen = t.TempDir(), name, hostport.At(netip.MustParseAddrPort(l.Addr().String()))
	opts := options(cfg)
	opts.TuneStore = func(c *raftstore.Config) {
		// The first node must stay the leader on a busy machine. Longer timeouts would delay
		// the heartbeats too, which replication waits for after a failure.
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 15*time.Second, 15*time.Second, 15*time.Second
		c.EnqueueTimeout, c.ShutdownTimeout = wait.Timeout, wait.Timeout
	}
	n, err := Load(opts, idle{})
	check(err)
	n.KeepListener(netip.MustParseAddrPort(l.Addr().String()), l)
	s := &served{Local: n, address: l.Addr().String()}
	sc := n.StoreConfig()
	sc.Address = peer.RaftAddress(n.Identity().ID, s.address)
	if first == nil {
		check(n.CreateCA(lone.Cluster))
		check(raftstore.Init(t.Context(), sc, ipam.Envelope{Commands: []ipam.Command{
			ipam.InitCluster{ClusterID: lone.Cluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		}}))
	} else {
		s.ca = first.ca
		check(n.certify(s.ca))
		check(raftstore.InitJoin(t.Context(), sc))
	}
	s.p, err = n.Open(t.Context(), func([]ipam.Delta) {})
	check(err)
	if first == nil {
		s.ca, err = s.p.TLS.CA()
		check(err)
	}
	s.run(t)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Timeout)
	defer cancel()
	if first != nil {
		check(raftstore.Retry(ctx, func(ctx context.Context) error { return first.p.Store.AddServer(ctx, n.Identity().ID, sc.Address) }))
	}
	check(s.p.Store.WaitLeader(ctx))
	_, _, err = s.p.AwaitSubnet(ctx)
	check(err)
	return s
}

// certify gets the node its certificate.
func (n *Local) certify(ca *pki.CA) error {
	tls, err := n.OpenTLS()
	if err != nil {
		return err
	}
	id := n.CertIdentity(lone.Cluster, pki.RoleServer)
	csr, err := tls.Request(id)
	if err != nil {
		return err
	}
	der, err := ca.Sign(csr, id, time.Now(), pki.LeafLife)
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
	s.p.Serve(ctx, g, http.NotFoundHandler(), nil, nil)
	stopped := false
	s.running = ctx
	s.stop = func() error {
		stopped = true
		cancel()
		if err := g.Wait(); !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	}
	t.Cleanup(func() {
		if stopped {
			return
		}
		if err := s.stop(); err != nil {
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
	wait.Until(t, s.Identity().Name+": "+what, func() error {
		if !ok() {
			return errors.New("still false")
		}
		return nil
	})
}
