package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// TestRecoverRaisesTheGeneration: offline, after a look that changes nothing.
func TestRecoverRaisesTheGeneration(t *testing.T) { lone.Simulate(t, testRecoverRaisesTheGeneration) }

func testRecoverRaisesTheGeneration(t *testing.T) {
	n := loneNode(t)
	_, stop := runStore(t, n)
	stop()
	cfg := *n.Config()
	for _, dryRun := range []bool{true, false} {
		if r, err := Recover(t.Context(), cfg, dryRun); api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "cannot take over") {
			t.Errorf("without the CA's key: %+v, %v", r, err)
		}
	}
	if err := n.CreateCA("0123456789abcdef0123456789abcdef"); err != nil {
		t.Fatal(err)
	}
	seen, err := Recover(t.Context(), cfg, true)
	if err != nil || seen.Done || seen.Generation != 1 || seen.Node != "a" || seen.Index == 0 || seen.Voters != 1 || seen.Backup != "" {
		t.Fatalf("dry run: %+v, %v", seen, err)
	}
	done, err := Recover(t.Context(), cfg, false)
	if err != nil || !done.Done || done.Generation != 2 || done.Backup == "" || done.Index != seen.Index {
		t.Fatalf("recovery: %+v, %v", done, err)
	}
	p, _ := runStore(t, n)
	if c := p.cluster(); c.Generation != 2 || !c.Reclaim {
		t.Errorf("cluster %+v", c)
	}
	if _, err := Recover(t.Context(), cfg, true); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("beside a running agent: %v", err)
	}
	cfg.DataDir = filepath.Join(t.TempDir(), "empty")
	if _, err := Recover(t.Context(), cfg, false); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("without a store: %v", err)
	}
}

// TestRecoverRefusesAFollower: with the CA's key or without it, and changes nothing.
func TestRecoverRefusesAFollower(t *testing.T) {
	t.Parallel()
	n := loneNode(t)
	if err := os.RemoveAll(n.RaftDir()); err != nil {
		t.Fatal(err)
	}
	server := map[ipam.NodeID]string{"00000000000000000000000000000009": "192.0.2.9:9640"}
	if err := raftstore.InitFollow(t.Context(), n.StoreConfig(), server); err != nil {
		t.Fatal(err)
	}
	before := lone.Files(t, n.Config().DataDir)
	refused := func(what string) {
		t.Helper()
		for _, dryRun := range []bool{true, false} {
			if r, err := Recover(t.Context(), *n.Config(), dryRun); api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "follows a control node") {
				t.Errorf("%s: %+v, %v", what, r, err)
			}
		}
	}
	refused("without the CA's key")
	if diff := cmp.Diff(before, lone.Files(t, n.Config().DataDir)); diff != "" {
		t.Errorf("files changed:\n%s", diff)
	}
	if err := n.CreateCA("0123456789abcdef0123456789abcdef"); err != nil {
		t.Fatal(err)
	}
	refused("with the CA's key")
}

// TestRivalRecoveryKeepsTheFence checks that a node learns the whole incarnation from a recovered peer. With the
// generation alone, any other recovery to that generation would lift the node's fence.
func TestRivalRecoveryKeepsTheFence(t *testing.T) { lone.Simulate(t, testRivalRecoveryKeepsTheFence) }

func testRivalRecoveryKeepsTheFence(t *testing.T) {
	recovered := func() testMember {
		n := loneNode(t)
		_, stop := runStore(t, n)
		stop()
		if err := n.CreateCA("0123456789abcdef0123456789abcdef"); err != nil {
			t.Fatal(err)
		}
		if _, err := Recover(t.Context(), *n.Config(), false); err != nil {
			t.Fatal(err)
		}
		p, _ := runStore(t, n)
		return p
	}
	winner, loser := recovered(), recovered()
	if winner.Incarnation().Compare(loser.Incarnation()) < 0 {
		winner, loser = loser, winner
	}
	answer, err := winner.WhoAmI(t.Context(), peerapi.Caller{Node: loser.Member.Identity().ID, Raft: true})
	since, verdict := evaluateAnswer(answer, err, membership.Incarnation{Generation: 1})
	if since != winner.Incarnation() || !errors.Is(verdict, membership.ErrLeftBehind) {
		t.Errorf("left behind since %s (%v), want %s", since, verdict, winner.Incarnation())
	}
	loser.SetFence(verdict, since)
	loser.Unfence()
	if !errors.Is(loser.Fenced(), membership.ErrLeftBehind) {
		t.Errorf("incarnation %s has lifted the fence of %s", loser.Incarnation(), winner.Incarnation())
	}
}
