package admin

import (
	"context"
	"log/slog"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// options are those of a node whose phases and fences nobody observes.
func options(c config.Config) membership.Options {
	return membership.Options{Config: c, Logger: slog.New(slog.DiscardHandler), Phase: func(string) {}, Fenced: func(error) {}}
}

// loneNode is a node with a store of its own and nothing else: no port, no kernel.
func loneNode(t testing.TB) *membership.Self {
	t.Helper()
	n, err := membership.Load(options(lone.Config(t)))
	if err != nil {
		t.Fatal(err)
	}
	lone.Init(t, n.StoreConfig(), n.Registration())
	return n
}

// runStore runs the node's store until stop is called or the test ends.
func runStore(t testing.TB, n *membership.Self) (p *Parts, stop func()) {
	t.Helper()
	p = &Parts{Member: &membership.Member{Self: n, Hooks: membership.Hooks{
		Admit: func(peer.Peer) error { return nil }, OnApply: func([]ipam.Delta) {}, Verify: func(context.Context) {},
		Routers: func() []raftstore.FollowerStat { return nil },
	}}}
	p.Store, stop = lone.Run(t, n.StoreConfig())
	return p, stop
}
