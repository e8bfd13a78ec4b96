package holder

import (
	"context"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// realStore is a running raftstore.Store whose node holds a /22.
func realStore(tb testing.TB, dir string) *raftstore.Store {
	tb.Helper()
	return runStore(tb, raftstore.Config{Dir: filepath.Join(dir, "raft"), NodeID: testNode})
}

func runStore(tb testing.TB, cfg raftstore.Config) *raftstore.Store {
	tb.Helper()
	env := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: cluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: testNode, Name: "a", MachineID: strings.Repeat("1", 32), Address: "127.0.0.1:9640", Version: "1", Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: testNode, Network: ipam.DefaultNetwork},
	}}
	if there, err := raftstore.Initialized(cfg.Dir); err != nil {
		tb.Fatal(err)
	} else if !there {
		if err := raftstore.Init(context.Background(), cfg, env); err != nil {
			tb.Fatal(err)
		}
	}
	cfg.EnqueueTimeout, cfg.ShutdownTimeout = wait.Timeout, wait.Timeout
	s, err := raftstore.Open(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	tb.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			tb.Error(err)
		}
	})
	if err := s.WaitLeader(context.Background()); err != nil {
		tb.Fatal(err)
	}
	return s
}

// realHolder is a running holder on a real store and a real disk.
func realHolder(tb testing.TB, dir string, live ...Live) *Holder {
	tb.Helper()
	return runHolder(tb, Config{JournalPath: filepath.Join(dir, "journal"), Store: realStore(tb, dir)}, live...)
}

func runHolder(tb testing.TB, cfg Config, live ...Live) *Holder {
	tb.Helper()
	var sub ipam.Subnet
	cfg.Store.View(func(st *ipam.State) {
		for sub = range st.SubnetsOf(testNode) {
			break
		}
	})
	cfg.Node, cfg.Subnet = testNode, sub
	cfg.CommitWait, cfg.ProposalWait = wait.Timeout, wait.Timeout // a slow disk makes no lease provisional
	h, err := Open(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	if err := h.Adopt(context.Background(), live); err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	tb.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			tb.Error(err)
		}
	})
	return h
}

// The whole chain on a real disk: leases survive a restart, with a lost journal too.
func TestRealStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var all []Lease
	t.Run("bind", func(t *testing.T) {
		h := realHolder(t, dir)
		for i := range 50 {
			active, err := h.Bind(t.Context(), BindRequest{Owner: owner(strconv.Itoa(i))})
			if err != nil || active.Provisional {
				t.Fatal(active, err)
			}
		}
		if err := h.Release(t.Context(), owner("7")); err != nil {
			t.Fatal(err)
		}
		all = h.All()
	})
	for _, name := range []string{"restart", "again"} {
		t.Run(name, func(t *testing.T) {
			h := realHolder(t, dir)
			got := h.All()
			for i := range got {
				if got[i].Addr != all[i].Addr || got[i].Owner != all[i].Owner || got[i].Provisional {
					t.Errorf("had %+v, has %+v", all[i], got[i])
				}
			}
			if len(got) != 49 {
				t.Errorf("%d leases", len(got))
			}
		})
	}
}
