package joining

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/inuse"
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

// testServer is a member and its admitter.
type testServer struct {
	*membership.Member
	*Admitter
}

// runStore runs the node's store until stop is called or the test ends.
func runStore(t testing.TB, n *membership.Self) (p testServer, stop func()) {
	t.Helper()
	m := &membership.Member{Self: n, Hooks: membership.Hooks{
		Admit: func(peer.Peer) error { return nil }, OnApply: func([]ipam.Delta) {}, Verify: func(context.Context) {},
		Routers: func() []raftstore.FollowerStat { return nil },
	}}
	m.Store, stop = lone.Run(t, n.StoreConfig())
	return testServer{m, NewAdmitter(m, idle{})}, stop
}

// withHolder gives the member the holder of its subnet.
func withHolder(t *testing.T, p testServer) {
	t.Helper()
	h, later, err := p.AwaitSubnet(t.Context())
	if later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	p.Holder = lone.Holder(t, p.Store, h.Subnet)
}

// idle is a machine that nothing else uses.
type idle struct{}

func (idle) Ranges(netip.Prefix) ([]Range, error)                     { return nil, nil }
func (idle) DockerPools() []netip.Prefix                              { return nil }
func (idle) InUse(netip.Prefix) []inuse.Use                           { return nil }
func (idle) Leftovers(context.Context) ([]membership.Leftover, error) { return nil, nil }
func (idle) Closed(context.Context, netip.Addr, netip.AddrPort) (string, string, error) {
	return "", "", nil
}
