package membership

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
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// backupOf returns the backup file of a server.
func backupOf(t *testing.T, p *Member) []byte {
	t.Helper()
	var file bytes.Buffer
	if err := admin(p).SaveBackup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func mustReadBackup(t *testing.T, file []byte) *Backup {
	t.Helper()
	b, err := ReadBackup(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// freshNode is a node without a cluster.
func freshNode(t *testing.T) *Self {
	t.Helper()
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName, cfg.Listen = t.TempDir(), "fresh", netip.MustParseAddrPort("127.0.0.1:0")
	return mustLoad(t, options(cfg))
}

func mustLoad(t *testing.T, o Options) *Self {
	t.Helper()
	n, err := Load(o)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestRestoreServer(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	if err := os.WriteFile(filepath.Join(a.opts.Config.DataDir, TunnelKeyFile), []byte("key\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := mustReadBackup(t, backupOf(t, a.p))
	a.p.mustPropose(t, ipam.RaiseGeneration{Generation: 5})
	n := freshNode(t)
	n.surveyTimeout = wait.Timeout
	dir := n.opts.Config.DataDir
	before := filesIn(t, dir)

	if got, err := n.RestoreServer(t.Context(), b, false); err != nil || got.Leader != "a at "+a.address {
		t.Errorf("beside the running original: %+v, %v", got, err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.RestoreServer(interrupted, b, true); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	if diff := cmp.Diff(before, filesIn(t, dir)); diff != "" {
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
	if err := os.Rename(filepath.Join(dir, stagedDir, identityFile), filepath.Join(dir, identityFile)); err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, n.opts)
	p, stop := n.runStore(t)
	if c := p.cluster(); n.id.ID != a.id.ID || n.id.Name != "a" || c.ID != servedCluster || c.Generation != got.Generation || !c.Reclaim {
		t.Errorf("node %+v in cluster %+v", n.id, c)
	}
	if key, err := os.ReadFile(filepath.Join(dir, TunnelKeyFile)); string(key) != "key\n" {
		t.Errorf("WireGuard key %q, %v", key, err)
	}
	if err := n.canLead(); err != nil {
		t.Error(err)
	}
	if _, err := n.RestoreServer(t.Context(), b, true); err == nil || !strings.Contains(err.Error(), "already is server a") {
		t.Errorf("a second restore here: %v", err)
	}
	other := mustLoad(t, lone(t).opts)
	if _, err := other.RestoreServer(t.Context(), b, true); err == nil || !strings.Contains(err.Error(), "is in use by node") {
		t.Errorf("on a node of another cluster: %v", err)
	}

	// With a damaged store the node takes another id, and the backup makes it the server again.
	stop()
	if err := os.WriteFile(filepath.Join(dir, "raft", "store.json"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n = mustLoad(t, n.opts); n.Lost() == nil {
		t.Fatal("the damage was not noticed")
	}
	if _, err := n.RestoreServer(t.Context(), b, true); err != nil {
		t.Fatal(err)
	}
	if n = mustLoad(t, n.opts); n.Lost() != nil || n.id.ID != a.id.ID || !n.whole() {
		t.Errorf("restored in place: %+v, %v", n.id, n.Lost())
	}
}

// restoredLone returns a server that was restored on a machine with another id, and runs.
func restoredLone(t *testing.T) *Member {
	t.Helper()
	original := lone(t)
	if err := original.makeCA(servedCluster); err != nil {
		t.Fatal(err)
	}
	p, _ := original.runStore(t)
	var err error
	if p.tls, err = original.openTLS(); err != nil {
		t.Fatal(err)
	}
	b, n := mustReadBackup(t, backupOf(t, p)), freshNode(t)
	staged := filepath.Join(n.opts.Config.DataDir, stagedDir)
	if _, err = b.stageKeys(staged); err == nil {
		_, err = n.stageServer(t.Context(), staged, b, survivors{})
	}
	if err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, n.opts)
	n.id.Machine = "another"
	p, _ = n.runStore(t)
	if _, later, err := p.AwaitSubnet(t.Context()); later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	return p
}

// A survivor that cannot be dialled shows only in its greeting that the backup was restored before.
func TestRestoreOvertakesAnEarlierOne(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := restoredLone(t)
		for _, theirs := range []era{{2, 1}, {7, 1}} {
			survivor := peer.Peer{Identity: pki.Identity{Node: ipam.NodeID(strings.Repeat("b", 32))}, Generation: theirs.wire(), Protocol: peer.Follow, Inbound: true}
			if err := errors.Join(p.admit(survivor), p.advanceRestore(t.Context(), false)); err != nil {
				t.Fatal(err)
			}
			if c := p.cluster(); c.Generation != theirs.generation+1 || !c.Reclaim {
				t.Errorf("after a survivor of %s: %+v", theirs, c)
			}
		}
	})
}

func TestRestoreEndsReclaim(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := restoredLone(t)
		silent := ipam.NodeID(strings.Repeat("b", 32))
		p.mustPropose(t, ipam.RegisterNode{Node: silent, Name: "b", Mode: ipam.ModeBridge})
		p.report(t.Context())
		waiting, cancel := context.WithTimeout(t.Context(), 4*minReclaim)
		defer cancel()
		var said string
		err := p.finishRestore(waiting)
		p.checkRestore(func(_ string, _ api.CheckState, reason string) { said = reason })
		if err != nil || !p.Reclaiming() || !strings.Contains(said, "from b;") || !strings.Contains(said, "stellar cluster end-reclaim") {
			t.Fatalf("while b is silent: %v, reclaim %t, status %q", err, p.Reclaiming(), said)
		}
		p.mustPropose(t, ipam.RemoveNode{Node: silent})
		waiting, cancel = context.WithTimeout(t.Context(), 4*minReclaim)
		defer cancel()
		if err := p.finishRestore(waiting); err != nil || p.Reclaiming() {
			t.Fatalf("without b: %v, reclaim %t", err, p.Reclaiming())
		}
		p.checkRestore(func(_ string, _ api.CheckState, reason string) { t.Error("status still says", reason) })
	})
}

func TestOriginalIsFenced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := lone(t)
		p, _ := n.runStore(t)
		twin := peer.Peer{Identity: pki.Identity{Node: n.id.ID}, Generation: p.era().wire(), Protocol: peer.API, Inbound: true}
		if err := p.admit(twin); err != nil {
			t.Errorf("a copy of the same generation: %v", err)
		}
		twin.Generation = era{2, 1}.wire()
		if err := p.admit(twin); err == nil || errors.Is(err, ipam.ErrNodeRemoved) {
			t.Errorf("the restored server: %v", err)
		}
		p.review(t.Context())
		if err := mustLoad(t, n.opts).Fenced(); !errors.Is(err, errSuperseded) || p.Removed() == nil {
			t.Errorf("after a restart: %v", err)
		}
	})
}

func TestRaftOfTheOriginalIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := restoredLone(t) // like each member, it knows the server's id as the leader
		for theirs, want := range map[era]error{{}: errStaleLeader, {1, 0}: errStaleLeader, p.era(): nil} {
			if err := p.admit(peer.Peer{Identity: pki.Identity{Node: p.id.ID}, Generation: theirs.wire(), Protocol: peer.Raft, Inbound: true}); !errors.Is(err, want) {
				t.Errorf("generation %s: %v, want %v", theirs, err, want)
			}
		}
	})
}
