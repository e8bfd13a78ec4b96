package raftstore

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// contactsIn samples for d when a node has last heard its leader. It returns the number of
// messages and the longest gap between two.
func contactsIn(r *raft.Raft, d time.Duration) (count int, gap time.Duration) {
	last := r.LastContact()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if at := r.LastContact(); at != last {
			count, gap, last = count+1, max(gap, at.Sub(last)), at
		}
	}
	return count, gap
}

// TestIdleLeader: an idle leader sends little but heartbeats. A lease, which causes no hint, still
// reaches all nodes within two CommitTimeouts, and so does the commit index after a restart.
func TestIdleLeader(t *testing.T) { simulate(t, testIdleLeader) }

func testIdleLeader(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	l, f := b.anyLeader(), b.follower()
	sub := b.subnet(l.Store, l.id)
	time.Sleep(lateMemory + time.Second)
	// Heartbeats are 13 a second on average, and the commit index would add as many.
	if count, _ := contactsIn(f.running(), 10*time.Second); count > 170 {
		t.Errorf("%d messages in 10 s", count)
	}
	for i := range 10 {
		time.Sleep(700 * time.Millisecond)
		mustPropose(t, l.Store, ipam.Envelope{Commands: []ipam.Command{bind(sub, 2+i, string(rune('a'+i)))}})
		index := l.fsm.index()
		waitIn(t, 120*time.Millisecond, func() bool { return f.fsm.index() >= index })
	}
	time.Sleep(300 * time.Millisecond)
	f.stop()
	f.restart()
	waitIn(t, 700*time.Millisecond, func() bool { return f.fsm.index() == l.fsm.index() })
}

// TestIdleLeaderOnSlowLine: when round trips become longer than the heartbeat interval, the
// pipelined messages keep up the contact.
func TestIdleLeaderOnSlowLine(t *testing.T) { simulate(t, testIdleLeaderOnSlowLine) }

func testIdleLeaderOnSlowLine(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	l, f := b.anyLeader(), b.follower()
	time.Sleep(lateMemory + time.Second)
	b.f.delay(f.host, l.host, 90*time.Millisecond)
	// Heartbeats alone would be 30, up to 190 ms apart.
	if count, gap := contactsIn(f.running(), 5*time.Second); count < 60 || gap > 160*time.Millisecond {
		t.Errorf("%d messages in 5 s, none for %s", count, gap)
	}
}
