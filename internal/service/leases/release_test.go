package leases

import (
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/observe/metrics"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// TestReleaseForgotten: a lease that only the replica has is ended by its release, long
// before the next comparison would; that of another owner is not, nor is one that the
// journal has. Without a leader the operator is told that it comes later.
func TestReleaseForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testReleaseForgotten)
}

func testReleaseForgotten(t *testing.T) {
	p, stop := lone(t)
	at := func(a netip.Addr) (l ipam.Lease) {
		p.View(func(s *ipam.State) { l, _ = s.Lease(a) })
		return l
	}
	forgotten := func(a netip.Addr, id string) {
		t.Helper()
		if err := p.Propose(t.Context(), ipam.BindLease{Fence: p.Subnets[0].Fence(), Addr: a, Owner: containerOwner(id)}); err != nil {
			t.Fatal(err)
		}
	}
	release := func(ctx context.Context, a netip.Addr, id string) error {
		o := api.OwnerOf(containerOwner(id))
		return p.releaseForgotten(ctx, api.Release{Prefix: netip.PrefixFrom(a, 32), Owner: o})
	}
	kept, err := p.Holder.(*holder.Holder).Bind(t.Context(), holder.BindRequest{Owner: containerOwner("kept")})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second) // the rounds that the bind has caused are over
	lost := p.Subnets[0].Prefix.Addr().Next().Next().Next().Next().Next()
	forgotten(lost, "lost")
	if err := release(t.Context(), lost, "other"); api.CodeOf(err) != api.CodeConflict || at(lost).State != ipam.Bound {
		t.Errorf("as another's: %v, %+v", err, at(lost))
	}
	for range 2 { // it may be repeated; it fails after forgottenWait
		if err := release(t.Context(), lost, "lost"); err != nil || at(lost).State == ipam.Bound {
			t.Errorf("%v, %+v", err, at(lost))
		}
	}
	if l := at(kept.Addr); l.Owner != kept.Owner || l.State != ipam.Bound {
		t.Errorf("what the journal has: %+v", l)
	}

	forgotten(lost.Next(), "later")
	stop() // nobody proposes any more
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := release(ctx, lost.Next(), "later"); api.CodeOf(err) != api.CodeNoLeader || membership.HintOf(err) == "" {
		t.Errorf("without a leader: %v", err)
	}
}

// lone is what a node has whose store and leases work until stop is called, at the latest
// when the test ends: no port, no kernel, no containers.
func lone(t *testing.T) (p *Parts, stop func()) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName, cfg.Listen = t.TempDir(), "a", hostport.At(netip.MustParseAddrPort("192.0.2.1:9640"))
	self, err := membership.Load(membership.Options{Config: cfg, Logger: slog.New(slog.DiscardHandler), Meters: metrics.New(prometheus.NewRegistry())})
	check(err)
	sc := self.StoreConfig()
	sc.Address = "127.0.0.1:0"
	id := self.Identity()
	check(raftstore.Init(t.Context(), sc, ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{
			ClusterID: "0123456789abcdef0123456789abcdef", Network: ipam.DefaultNetwork,
			Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22,
		},
		ipam.RegisterNode{Node: id.ID, Name: id.Name, Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: id.ID, Network: ipam.DefaultNetwork},
	}}))
	store, err := raftstore.Open(self.StoreConfig())
	check(err)
	run := func(f func(context.Context) error) (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- f(ctx) }()
		stop = sync.OnceFunc(func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(stop)
		return stop
	}
	stop = run(store.Run)
	within, end := context.WithTimeout(t.Context(), 10*time.Second)
	defer end()
	check(store.WaitLeader(within))
	m := &membership.Member{Self: self, Store: store}
	p = &Parts{Cluster: m}
	m.View(func(s *ipam.State) {
		for sub := range s.SubnetsOf(id.ID) {
			p.Subnets = append(p.Subnets, sub)
		}
	})
	m.Holder, err = holder.Open(holder.Config{
		Node: id.ID, Subnet: p.Subnets[0], Store: store, Cluster: "0123456789abcdef0123456789abcdef", JournalPath: filepath.Join(cfg.DataDir, "journal"),
		CommitWait: cfg.CommitWait.Duration, CoolDown: cfg.CoolDown.Duration,
	})
	check(err)
	check(m.Holder.Adopt(t.Context(), nil))
	run(m.Holder.Run)
	p.Holder = m.Holder
	return p, stop
}

func containerOwner(id string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: id, Created: 1, Interface: "eth0"}
}
