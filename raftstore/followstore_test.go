package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// What a follower and its server say of each other: while the stream lasts, and after.
func TestFollowerStats(t *testing.T) { simulate(t, testFollowerStats) }

func testFollowerStats(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	n, server := b.followOf(1), b.nodes[0]
	if st := server.Stats(); st.Followers != 1 || st.SnapshotsSent != 1 {
		t.Errorf("the server counts %d followers and %d snapshots, want 1 and 1", st.Followers, st.SnapshotsSent)
	}
	waitIn(t, 5*time.Second, func() bool { return server.SlowestBehind() == 0 })
	if st := n.Stats(); st.Following != server.id || st.Heard < 0 || st.Heard > followSilence {
		t.Errorf("follows %q, heard %s ago", st.Following, st.Heard)
	}
	server.stop()
	waitIn(t, 20*time.Second, func() bool { return n.Stats().Following == "" })
	before := n.Stats().Heard
	waitIn(t, 5*time.Second, func() bool { return n.Stats().Heard > before+100*time.Millisecond })
	if got := server.SlowestBehind(); got != 0 {
		t.Errorf("a server that nobody follows is %d ahead of somebody", got)
	}
	n.stop()
	n.restart()
	if st := n.Stats(); st.Heard >= 0 {
		t.Errorf("a follower that has heard nobody yet: %s ago", st.Heard)
	}
}

// Opening a follower's store removes the temporary files of interrupted saves.
func TestFollowerSweep(t *testing.T) { simulate(t, testFollowerSweep) }

func testFollowerSweep(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	n := b.followOf(1)
	n.stop()
	temps := []string{".state.snapshot.1", "state.snapshot.new"}
	for _, name := range temps {
		if err := os.WriteFile(filepath.Join(n.cfg.Dir, name), []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.restart()
	for _, name := range temps {
		if _, err := os.Stat(filepath.Join(n.cfg.Dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s was not removed: %v", name, err)
		}
	}
	if _, err := readState(n.cfg.Dir); err != nil {
		t.Errorf("saved state: %v", err)
	}
}

// A follower's store has no log: to recover from it is refused before anything is looked
// for in it.
func TestFollowerIsNotRecovered(t *testing.T) { simulate(t, testFollowerIsNotRecovered) }

func testFollowerIsNotRecovered(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	n := b.followOf(1)
	n.stop()
	if _, err := Examine(n.cfg); !errors.Is(err, ErrFollower) {
		t.Errorf("examine: %v, want %v", err, ErrFollower)
	}
	if _, err := Recover(t.Context(), n.cfg, RecoverOptions{}); !errors.Is(err, ErrFollower) {
		t.Errorf("recover: %v, want %v", err, ErrFollower)
	}
	n.restart()
	b.waitLeader(n)
	b.same()
}

// A change of the members is on disk within seconds, also right after a save.
func TestFollowerSavesMembers(t *testing.T) { simulate(t, testFollowerSavesMembers) }

func testFollowerSavesMembers(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	n := b.followOf(1)
	for i := 10; i < 12; i++ {
		if _, err := b.nodes[0].Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{register(i)}}); err != nil {
			t.Fatal(err)
		}
		index := b.nodes[0].fsm.index()
		waitIn(t, 3*time.Second, func() bool { return n.Stats().SnapshotIndex >= index })
	}
}

// Likewise if the change arrives in a snapshot.
func TestFollowerSavesSnapshot(t *testing.T) { simulate(t, testFollowerSavesSnapshot) }

func testFollowerSavesSnapshot(t *testing.T) {
	b := newBed(t, func(c *Config) { c.FollowLog = 2 })
	b.form(1, 1)
	leader, n := b.nodes[0], b.followOf(1)
	b.f.hold(leader.host, n.host, true)
	waitFor(t, func() bool { return n.Stats().Following == "" })
	for i := 10; i < 20; i++ {
		if _, err := leader.Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{register(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	b.f.hold(leader.host, n.host, false)
	b.atSameIndex(n)
	if got := n.Stats().Received; got != 2 {
		t.Fatalf("%d snapshots, want a second one for what was missed", got)
	}
	index := leader.fsm.index()
	waitIn(t, 3*time.Second, func() bool { return n.Stats().SnapshotIndex >= index })
}

// A slow disk delays other saves, but not that of a change of the members.
func TestFollowerSlowDisk(t *testing.T) { simulate(t, testFollowerSlowDisk) }

func testFollowerSlowDisk(t *testing.T) {
	b := newBed(t, nil)
	b.form(1, 1)
	f := &follower{s: b.followOf(1).Store}
	const took = 2 * time.Second
	f.s.fsm.topologyUnsaved.Store(false)
	f.wide.Store(true)
	if pause := f.savePause(took); pause != saveShare*took {
		t.Errorf("an ordinary save waits %s, want %s", pause, saveShare*took)
	}
	f.s.fsm.topologyUnsaved.Store(true)
	if pause := f.savePause(took); pause > time.Second {
		t.Errorf("an urgent save waits %s", pause)
	}
}
