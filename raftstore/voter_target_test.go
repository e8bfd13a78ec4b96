package raftstore

import (
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// TestStoredVoterTarget: the leader fills a target of five again after two voters were dead.
func TestStoredVoterTarget(t *testing.T) { simulate(t, testStoredVoterTarget) }

func testStoredVoterTarget(t *testing.T) {
	b := newBed(t, nil)
	b.form(5, 3)
	propose := func(c ipam.Command) {
		t.Helper()
		b.retry(func() error {
			results, err := b.anyLeader().Propose(t.Context(), ipam.Envelope{Commands: []ipam.Command{c}})
			if err != nil {
				return err
			}
			return results[0].Err
		})
	}
	awaitVoters := func(count int) {
		t.Helper()
		waitIn(t, time.Minute, func() bool {
			leader := b.leader()
			return leader != nil && leader.Stats().Voters == count
		})
	}
	for _, n := range b.nodes {
		propose(ipam.UpdateNode{Node: n.id, Version: ipam.VersionOf("test")})
	}
	propose(ipam.SetVoters{Target: 5})
	awaitVoters(5)

	var dead []*member1
	for _, n := range b.nodes {
		if n != b.anyLeader() && len(dead) < 2 {
			dead = append(dead, n)
		}
	}
	for _, n := range dead {
		b.f.kill(n.host, b.hosts())
	}
	awaitVoters(3)
	for _, n := range dead {
		b.f.isolate(n.host, b.hosts(), false)
	}
	awaitVoters(5)
}
