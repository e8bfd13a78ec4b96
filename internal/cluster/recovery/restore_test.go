package recovery

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// restoredLone returns a running server that was restored on a machine with another id.
func restoredLone(t *testing.T) testMember {
	t.Helper()
	original := mustLoad(t, lone.Config(t))
	member := original.Registration()
	member.MachineID = "another"
	lone.Init(t, original.StoreConfig(), member)
	if err := original.CreateCA(lone.Cluster); err != nil {
		t.Fatal(err)
	}
	p, _ := runStore(t, original)
	var err error
	if p.TLS, err = original.OpenTLS(); err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if err := admin(p).SaveBackup(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	b, err := ReadBackup(&file)
	if err != nil {
		t.Fatal(err)
	}
	n := mustLoad(t, lone.Config(t))
	if _, err := n.stageServer(t.Context(), b, n.identityFrom(b), survivors{}); err != nil {
		t.Fatal(err)
	}
	n = mustLoad(t, *n.Config())
	p, _ = runStore(t, n)
	if _, later, err := p.AwaitSubnet(t.Context()); later || err != nil {
		t.Fatalf("claim: %v, %v", later, err)
	}
	return p
}

// A survivor that cannot be dialled shows only in its greeting that the backup was restored before.
func TestRestoreOvertakesAnEarlierOne(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p := restoredLone(t)
		for _, theirs := range []membership.Incarnation{{Generation: 2, Life: 1}, {Generation: 7, Life: 1}} {
			survivor := peer.Peer{Identity: pki.Identity{Node: ipam.NodeID(strings.Repeat("b", 32))}, Generation: theirs.Wire(), Protocol: peer.Follow, Inbound: true}
			if err := errors.Join(p.Member.Admit(survivor), p.advanceRestore(t.Context(), false)); err != nil {
				t.Fatal(err)
			}
			if c := p.cluster(); c.Generation != theirs.Generation+1 || !c.Reclaim {
				t.Errorf("after a survivor of %s: %+v", theirs, c)
			}
		}
	})
}

func TestRestoreEndsReclaim(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p := restoredLone(t)
		silent := ipam.NodeID(strings.Repeat("b", 32))
		lone.Propose(t, p.Store, ipam.RegisterNode{Node: silent, Name: "b", Mode: ipam.ModeBridge})
		p.report(t.Context())
		waiting, cancel := context.WithTimeout(t.Context(), 4*minReclaim)
		defer cancel()
		var said string
		err := p.finishRestore(waiting)
		p.checkRestore(func(_ string, _ api.CheckState, reason string, _ ...string) { said = reason })
		if err != nil || !p.Reclaiming() || !strings.Contains(said, "from b;") || !strings.Contains(said, "stellar cluster end-reclaim") {
			t.Fatalf("while b is silent: %v, reclaim %t, status %q", err, p.Reclaiming(), said)
		}
		lone.Propose(t, p.Store, ipam.RemoveNode{Node: silent})
		waiting, cancel = context.WithTimeout(t.Context(), 4*minReclaim)
		defer cancel()
		if err := p.finishRestore(waiting); err != nil || p.Reclaiming() {
			t.Fatalf("without b: %v, reclaim %t", err, p.Reclaiming())
		}
		p.checkRestore(func(_ string, _ api.CheckState, reason string, _ ...string) { t.Error("status still says", reason) })
	})
}

func TestOriginalIsFenced(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		n := loneNode(t)
		p, _ := runStore(t, n)
		duplicate := peer.Peer{Identity: pki.Identity{Node: n.Identity().ID}, Generation: p.Incarnation().Wire(), Protocol: peer.API, Inbound: true}
		if err := p.Member.Admit(duplicate); err != nil {
			t.Errorf("a copy of the same generation: %v", err)
		}
		duplicate.Generation = membership.Incarnation{Generation: 2, Life: 1}.Wire()
		if err := p.Member.Admit(duplicate); err == nil || errors.Is(err, ipam.ErrNodeRemoved) {
			t.Errorf("the restored server: %v", err)
		}
		p.review(t.Context())
		if err := mustLoad(t, *n.Config()).Fenced(); !errors.Is(err, membership.ErrSuperseded) || p.Removed() == nil {
			t.Errorf("after a restart: %v", err)
		}
	})
}

// The machine that has left is no running original, and is the first to tell a restore of the removal.
func TestRemovedOriginalReportsItsRemoval(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p, _ := runStore(t, loneNode(t))
		p.FenceRemoved()
		if err := p.Member.Admit(peer.Peer{Identity: pki.Identity{Node: p.Identity().ID}, Protocol: peer.API, Inbound: true}); !errors.Is(err, ipam.ErrNodeRemoved) {
			t.Error(err)
		}
	})
}

func TestRaftOfTheOriginalIsRefused(t *testing.T) {
	lone.Simulate(t, func(t *testing.T) {
		p := restoredLone(t) // like each member, it knows the server's id as the leader
		for theirs, want := range map[membership.Incarnation]error{{}: errStaleLeader, {Generation: 1}: errStaleLeader, p.Incarnation(): nil} {
			if err := p.Member.Admit(peer.Peer{Identity: pki.Identity{Node: p.Identity().ID}, Generation: theirs.Wire(), Protocol: peer.Raft, Inbound: true}); !errors.Is(err, want) {
				t.Errorf("generation %s: %v, want %v", theirs, err, want)
			}
		}
	})
}
