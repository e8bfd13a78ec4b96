package cluster

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestRestoreOfRemovedNode restores the backup of a control node that was removed since. The restore fails while a
// control node runs. Afterwards it succeeds under a new ID, and a worker in Raft rejoins without any command.
func TestRestoreOfRemovedNode(t *testing.T) {
	t.Parallel()
	leader := serveNode(t, "leader", nil)
	worker := serveNode(t, "worker", leader)
	asWorker := worker.Registration()
	asWorker.Role, asWorker.Mode = ipam.RoleNode, worker.p.Assigned().Mode
	old := ipam.NodeID(strings.Repeat("d", 32))
	lone.Propose(t, leader.p.Store, asWorker, ipam.RegisterNode{Node: old, Name: "old", Mode: ipam.ModeBridge}, ipam.ClaimSubnet{Node: old, Network: ipam.DefaultNetwork})
	var file bytes.Buffer
	if err := (recovery.Admin{Ready: func() (*membership.Member, error) { return leader.p.Member, nil }}).SaveBackup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	b := must(recovery.ReadBackup(&file))
	b.Node, b.Server = old, leader.p.Node(old) // All control nodes have the same CA and state.
	lone.Propose(t, leader.p.Store, ipam.RemoveNode{Node: old})
	worker.await(t, "the removal", func() bool { return worker.p.Node(old).Removed })

	cfg := lone.Config(t)
	cfg.Listen = hostport.At(netip.MustParseAddrPort("127.0.0.1:0"))
	n := mustLoad(t, cfg)
	n.Recovery.SurveyTimeout = wait.Timeout
	before := lone.Files(t, cfg.DataDir)
	if _, err := n.RestoreServer(t.Context(), b, true); err == nil || !strings.Contains(err.Error(), "still runs: leader") {
		t.Errorf("beside a control node: %v", err)
	}
	if diff := cmp.Diff(before, lone.Files(t, cfg.DataDir)); diff != "" {
		t.Fatalf("files have changed:\n%s", diff)
	}

	if err := leader.stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.RestoreServer(t.Context(), b, false); err != nil { // The worker has not missed its leader yet.
		t.Fatal(err)
	}
	restored := serveRestored(t, cfg.DataDir)
	if id := restored.Identity(); id.ID == old || id.Name != "old" || !restored.p.Node(old).Removed {
		t.Errorf("restored as %+v", id)
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watching.Go(func() { _ = worker.p.Watcher.Watch(ctx) })
	worker.await(t, "the restart that ends the rejoin", func() bool { return len(worker.Restart) > 0 })
	if err := worker.Fenced(); !errors.Is(err, membership.ErrLeftBehind) {
		t.Errorf("the worker: %v", err)
	}
}

// serveRestored runs the server that was restored into dir, at a new address.
func serveRestored(t *testing.T, dir string) *served {
	t.Helper()
	l := must(peer.Listen(t.Context(), netip.MustParseAddrPort("127.0.0.1:0")))
	cfg := lone.Config(t)
	cfg.DataDir, cfg.Listen = dir, hostport.At(netip.MustParseAddrPort(l.Addr().String()))
	s := &served{Local: mustLoad(t, cfg), address: l.Addr().String()}
	s.KeepListener(netip.MustParseAddrPort(l.Addr().String()), l)
	s.p = must(s.Open(t.Context(), func([]ipam.Delta) {}))
	s.run(t)
	if _, _, err := s.p.AwaitSubnet(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}
