package cluster

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

func TestRestoreServer(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	if err := os.WriteFile(filepath.Join(a.Config().DataDir, recovery.TunnelKeyFile), []byte("key\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	backups := recovery.Admin{Ready: func() (*membership.Member, error) { return a.p.Member, nil }}
	if err := backups.SaveBackup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	b := must(recovery.ReadBackup(&file))
	lone.Propose(t, a.p.Store, ipam.RaiseGeneration{Generation: 5})
	cfg := lone.Config(t)
	cfg.NodeName, cfg.Listen = "fresh", hostport.At(netip.MustParseAddrPort("127.0.0.1:0"))
	n := mustLoad(t, cfg)
	n.Recovery.SurveyTimeout = wait.Timeout
	dir := n.Config().DataDir
	before := lone.Files(t, dir)

	if got, err := n.RestoreServer(t.Context(), b, false); err != nil || got.Leader != "a at "+a.address {
		t.Errorf("beside the running original: %+v, %v", got, err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.RestoreServer(interrupted, b, true); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	if diff := cmp.Diff(before, lone.Files(t, dir)); diff != "" {
		t.Fatalf("files have changed:\n%s", diff)
	}

	got, err := n.RestoreServer(t.Context(), b, true)
	if err != nil || got.Generation != 6 || got.Node != "a" {
		t.Fatalf("restore: %+v, %v", got, err)
	}
	if err := n.Init(t.Context(), api.ClusterSpec{}); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("init before the restart: %v", err)
	}
	// A crash has come while the files were moved.
	if err := os.Rename(filepath.Join(dir, "restore.ready", "node.json"), filepath.Join(dir, "node.json")); err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, *n.Config())
	store, stop := lone.Run(t, n.StoreConfig())
	var c ipam.Cluster
	store.View(func(s *ipam.State) { c, _ = s.Cluster() })
	if n.Identity().ID != a.Identity().ID || n.Identity().Name != "a" || c.ID != lone.Cluster || c.Generation != got.Generation || !c.Reclaim {
		t.Errorf("node %+v in cluster %+v", n.Identity(), c)
	}
	if key, err := os.ReadFile(filepath.Join(dir, recovery.TunnelKeyFile)); string(key) != "key\n" {
		t.Errorf("WireGuard key %q, %v", key, err)
	}
	if _, err := must(n.OpenTLS()).CA(); err != nil {
		t.Error(err)
	}
	if _, err := n.RestoreServer(t.Context(), b, true); err == nil || !strings.Contains(err.Error(), "already is control node a") {
		t.Errorf("a second restore here: %v", err)
	}
	other := mustLoad(t, *loneNode(t).Config())
	if _, err := other.RestoreServer(t.Context(), b, true); err == nil || !strings.Contains(err.Error(), "is in use by node") {
		t.Errorf("on a node of another cluster: %v", err)
	}

	// With a damaged store the node takes another id, and the backup makes it the server again.
	stop()
	if err := os.WriteFile(filepath.Join(dir, "raft", "store.json"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, *n.Config())
	if n.Lost() == nil {
		t.Fatal("the damage was not noticed")
	}
	if _, err := n.RestoreServer(t.Context(), b, true); err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, *n.Config())
	if n.Lost() != nil || n.Identity().ID != a.Identity().ID || !n.HasCluster() {
		t.Errorf("restored in place: %+v, %v", n.Identity(), n.Lost())
	}
}
