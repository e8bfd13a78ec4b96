package membership

import (
	"context"
	"log/slog"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// options are those of a node whose phases and fences nobody observes.
func options(c config.Config) Options {
	return Options{Config: c, Logger: slog.New(slog.DiscardHandler), Phase: func(string) {}, Fenced: func(error) {}}
}

// loneNode is a node with a store of its own and nothing else: no port, no kernel.
func loneNode(t testing.TB) *Self {
	t.Helper()
	n, err := Load(options(lone.Config(t)))
	if err != nil {
		t.Fatal(err)
	}
	lone.Init(t, n.StoreConfig(), n.Registration())
	return n
}

// runStore runs the node's store until stop is called or the test ends.
func runStore(t testing.TB, n *Self, change ...func(*raftstore.Config)) (p *Member, stop func()) {
	t.Helper()
	cfg := n.StoreConfig()
	for _, c := range change {
		c(&cfg)
	}
	p = &Member{Self: n, Hooks: Hooks{
		Admit: func(peer.Peer) error { return nil }, OnApply: func([]ipam.Delta) {}, Verify: func(context.Context) {},
		Routers: func() []raftstore.FollowerStat { return nil },
	}}
	p.Store, stop = lone.Run(t, cfg)
	return p, stop
}

// withHolder gives the member the holder of its subnet.
func withHolder(t *testing.T, p *Member) {
	t.Helper()
	h, later, err := p.AwaitSubnet(t.Context())
	if later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	p.Holder = lone.Holder(t, p.Store, h.Subnet)
}
