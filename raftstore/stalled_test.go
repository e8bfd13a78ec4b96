package raftstore

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// stateOf returns a member's state as the leader sees it.
func (b *bed) stateOf(n *member1) string {
	for _, p := range b.anyLeader().Peers() {
		if p.ID == n.id {
			return p.State
		}
	}
	return ""
}

func (b *bed) wantRefusals(t *testing.T, leader, healthy, stalled *member1) {
	t.Helper()
	ctx := within(t, 10*time.Second)
	for what, err := range map[string]error{
		"demote":            leader.Demote(ctx, healthy.id, false),
		"remove":            healthy.Remove(ctx, healthy.id, false),
		"demote the leader": leader.Demote(ctx, leader.id, false),
	} {
		if !errors.Is(err, ErrQuorum) || !strings.Contains(err.Error(), "stalled: "+stalled.id.Short()) {
			t.Errorf("%s: %v, want %v that names the stalled voter", what, err, ErrQuorum)
		}
	}
	if err := leader.TransferLeader(ctx, stalled.id); !errors.Is(err, ErrNotReady) {
		t.Errorf("transfer: %v, want %v", err, ErrNotReady)
	}
}

// TestStalledVoterIsReplaced: a spare gets the vote of a stalled voter, and a stalled spare gets none.
func TestStalledVoterIsReplaced(t *testing.T) { simulate(t, testStalledVoterIsReplaced) }

func testStalledVoterIsReplaced(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	leader, voter, spare := b.nodes[0], b.nodes[2], b.join(3)
	votes := func(n *member1) bool { _, votes := leader.Member(n.id); return votes }
	voter.faults.set(logFault{appends: true})
	spare.faults.set(logFault{appends: true})
	mustProposeAny(t, b, 1)
	time.Sleep(20 * leader.cfg.DeadTime)
	if !votes(voter) || votes(spare) {
		t.Fatalf("a vote has moved to a stalled spare: %+v", leader.Peers())
	}
	spare.faults.set(logFault{})
	waitIn(t, time.Minute, func() bool { return votes(spare) && !votes(voter) })
}

// TestReturningVoterIsNotStalled: the entries that a voter has missed while it was off do not count against it.
func TestReturningVoterIsNotStalled(t *testing.T) { simulate(t, testReturningVoterIsNotStalled) }

func testReturningVoterIsNotStalled(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	away := b.follower()
	b.f.isolate(away.host, b.hosts(), true)
	mustProposeAny(t, b, 100)
	time.Sleep(time.Minute)
	b.f.isolate(away.host, b.hosts(), false)
	for range 1000 {
		if b.stateOf(away) == "stalled" {
			t.Fatal("the voter counts as stalled")
		}
		time.Sleep(time.Millisecond)
	}
	b.same()
}
