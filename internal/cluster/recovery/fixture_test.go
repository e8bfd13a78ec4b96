package recovery

import (
	"log/slog"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// options are those of a node whose phases and fences nobody observes.
func options(c config.Config) membership.Options {
	return membership.Options{Config: c, Logger: slog.New(slog.DiscardHandler), Phase: func(string) {}, Fenced: func(error) {}}
}

// testNode is a loaded data directory.
type testNode struct {
	*membership.Self
	*Local
}

// reload loads a data directory as a new process does.
func reload(c config.Config) (testNode, error) {
	l, err := Load(options(c), nil)
	if err != nil {
		return testNode{}, err
	}
	return testNode{l.Node(), l}, nil
}

func mustLoad(t *testing.T, c config.Config) testNode {
	t.Helper()
	n, err := reload(c)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// loneNode is a node with a store of its own and nothing else: no port, no kernel.
func loneNode(t *testing.T) testNode {
	t.Helper()
	n := mustLoad(t, lone.Config(t))
	lone.Init(t, n.StoreConfig(), n.Registration())
	return n
}

// testMember is a member and its watcher.
type testMember struct {
	*membership.Member
	*Watcher
	local *Local
}

// runStore runs the node's store until stop is called or the test ends.
func runStore(t *testing.T, n testNode) (p testMember, stop func()) {
	t.Helper()
	m := &membership.Member{Self: n.Self}
	w := n.NewWatcher(m)
	m.Hooks = membership.Hooks{Admit: w.Admit, Verify: w.Verify, OnApply: w.Applied, Routers: func() []raftstore.FollowerStat { return nil }}
	m.Store, stop = lone.Run(t, n.StoreConfig())
	return testMember{m, w, n.Local}, stop
}

// admin is what an operator may ask of a node that is up.
func admin(p testMember) Admin {
	return Admin{Ready: func() (*membership.Member, error) { return p.Member, nil }}
}

// cluster returns the replicated identity and the subnet's holder.
func (p testMember) cluster() (c ipam.Cluster) {
	p.Store.View(func(s *ipam.State) { c, _ = s.Cluster() })
	return c
}
