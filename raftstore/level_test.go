package raftstore

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// drainIsNew has a store take DrainNode for a command of level 2.
func drainIsNew(s *Store) {
	s.levelOf = func(entry []byte) (int, string, error) {
		e, err := ipam.DecodeEnvelope(entry)
		if err != nil {
			return 0, "", err
		}
		for _, c := range e.Commands {
			if _, ok := c.(ipam.DrainNode); ok {
				return 2, "drain_node", nil
			}
		}
		return 1, "", nil
	}
}

// TestOldMember: while a member's program does not know a command, whoever proposes that
// reads who has to be upgraded, and nothing is written. Other commands pass.
func TestOldMember(t *testing.T) { simulate(t, testOldMember) }

func testOldMember(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	for _, n := range b.nodes {
		drainIsNew(n.Store)
	}
	propose := func(n *member1, c ipam.Command) error {
		results, err := n.Propose(within(t, 10*time.Second), ipam.Envelope{Commands: []ipam.Command{c}})
		if err == nil {
			err = results[0].Err
		}
		return err
	}
	leader := b.anyLeader()
	var others []*member1
	for _, n := range b.nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	last := others[1]
	for i, n := range []*member1{nil, leader, others[0], last} {
		if n != nil {
			b.retry(func() error {
				return propose(leader, ipam.UpdateNode{Node: n.id, Version: ipam.VersionOf("new")})
			})
			b.waitLeader(others[0])
			b.waitLeader(last)
		}
		for _, from := range b.nodes {
			before := leader.Stats().LastIndex
			err := propose(from, ipam.DrainNode{Node: leader.id})
			if n == last {
				if err != nil {
					t.Errorf("%s, all are upgraded: %v", from.host, err)
				}
				continue
			}
			if !errors.Is(err, ErrOldMember) || errors.Is(err, ErrUnknownOutcome) || leader.Stats().LastIndex != before {
				t.Errorf("%s, %d are upgraded: %v", from.host, i, err)
				continue
			}
			if from != last && !strings.Contains(err.Error(), last.host+" (version 1)") ||
				i >= 2 && strings.Contains(err.Error(), others[0].host+" ") {
				t.Errorf("%s, %d are upgraded, names others: %v", from.host, i, err)
			}
		}
	}
	b.same()
}

// TestOldestLevel checks that members of an unsupported level delay only the entries above Config.OldestLevel.
func TestOldestLevel(t *testing.T) { simulate(t, testOldestLevel) }

func testOldestLevel(t *testing.T) {
	b := newBed(t, func(c *Config) { c.OldestLevel = ipam.EncryptLevel })
	b.form(3, 3)
	leader := b.anyLeader()
	propose := func(c ipam.Command) error {
		_, err := leader.Propose(within(t, 10*time.Second), ipam.Envelope{Commands: []ipam.Command{c}})
		return err
	}
	if err := propose(ipam.SetEncrypt{Value: ipam.EncryptAuto}); err != nil {
		t.Errorf("an entry of the oldest level: %v", err)
	}
	leader.levelOf = func([]byte) (int, string, error) { return ipam.EncryptLevel + 1, "drain_node", nil }
	if err := propose(ipam.DrainNode{Node: leader.id}); !errors.Is(err, ErrOldMember) {
		t.Errorf("an entry of a later level: %v", err)
	}
}

// TestAbsences: a member is away after twelve hours of silence without a gap.
func TestAbsences(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var a absences
		one, two := idOf(1), idOf(2)
		a.note([]ipam.NodeID{one, two}, time.Now())
		time.Sleep(awayAfter - time.Minute)
		a.note([]ipam.NodeID{one}, time.Now())
		if a.away(one, time.Now()) {
			t.Error("away too early")
		}
		time.Sleep(time.Minute)
		a.note([]ipam.NodeID{one, two}, time.Now())
		if !a.away(one, time.Now()) || a.away(two, time.Now()) || a.away(idOf(3), time.Now()) {
			t.Error("who was silent throughout is away, and nobody else")
		}
		a.note(nil, time.Now())
		if a.away(one, time.Now()) {
			t.Error("away, and has answered")
		}
	})
}
