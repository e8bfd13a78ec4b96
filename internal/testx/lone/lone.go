// Package lone runs the store of a one-node cluster, without a node-to-node port or any network setup. Only tests use
// it. All code is in lone.go.
package lone

import (
	"context"
	"io/fs"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/raftstore/holder"
)

// Cluster is the id of the cluster that Init creates.
const Cluster = "0123456789abcdef0123456789abcdef"

// Config returns the configuration of a node named "a", with an empty data directory.
func Config(t testing.TB) config.Config {
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName = t.TempDir(), "a"
	cfg.Listen = hostport.At(netip.MustParseAddrPort("192.0.2.1:9640"))
	return cfg
}

// Init creates a store in which the member, in bridge mode, holds a subnet.
func Init(t testing.TB, cfg raftstore.Config, member ipam.RegisterNode) {
	t.Helper()
	cfg.Address, member.Mode = "127.0.0.1:0", ipam.ModeBridge
	err := raftstore.Init(t.Context(), cfg, ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: Cluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		member, ipam.ClaimSubnet{Node: member.Node, Network: ipam.DefaultNetwork},
	}})
	if err != nil {
		t.Fatal(err)
	}
}

// Run opens the store and waits until it is the leader. The store runs until stop is called or the test ends.
func Run(t testing.TB, cfg raftstore.Config) (store *raftstore.Store, stop func()) {
	t.Helper()
	store, err := raftstore.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	within, end := context.WithTimeout(t.Context(), wait.Timeout)
	defer end()
	if err := store.WaitLeader(within); err != nil {
		t.Fatal(err)
	}
	return store, stop
}

// Holder runs an address allocator for the subnet until the test ends.
func Holder(t testing.TB, store *raftstore.Store, subnet ipam.Subnet) *holder.Holder {
	t.Helper()
	h, err := holder.Open(holder.Config{
		Node: subnet.Node, Subnet: subnet, Store: store, JournalPath: filepath.Join(t.TempDir(), "journal"),
		CommitWait: time.Second, CoolDown: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Adopt(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Logf("the allocator has ended with: %v", err)
		}
	})
	return h
}

// Propose commits the commands in one entry, and fails the test if one is refused.
func Propose(t testing.TB, store *raftstore.Store, commands ...ipam.Command) {
	t.Helper()
	results, err := store.Propose(t.Context(), ipam.Envelope{Commands: commands})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
}

// Simulate runs a parallel test on synctest's fake clock, so that claims and proposals do not time out on a busy
// machine.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

// Files returns the paths of dir and everything below it.
func Files(t testing.TB, dir string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		names = append(names, path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}
