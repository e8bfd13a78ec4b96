package raftstore

import (
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// TestStoredVoterTarget: the leader fills a stored target of five.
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
}

// TestAnyThreeOfFiveElect: two of five voters are off for long. They return when two others have failed.
func TestAnyThreeOfFiveElect(t *testing.T) { simulate(t, testAnyThreeOfFiveElect) }

func testAnyThreeOfFiveElect(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Voters = 5 })
	b.form(5, 5)
	for _, n := range b.nodes[3:] {
		n.stop()
	}
	time.Sleep(20 * b.nodes[0].cfg.DeadTime)
	for _, n := range b.nodes[1:3] {
		n.stop()
	}
	time.Sleep(5 * time.Second)
	for _, n := range b.nodes[3:] {
		n.restart()
	}
	waitIn(t, time.Minute, func() bool { return b.leader() != nil })
	mustProposeAny(t, b, 1)
	b.same()
}

// TestVoteForFormerSpare: of three running voters, the one with the longest log got its vote while another was off.
func TestVoteForFormerSpare(t *testing.T) { simulate(t, testVoteForFormerSpare) }

func testVoteForFormerSpare(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Voters = 5 })
	b.form(5, 5)
	spare := b.join(5)
	b.same()
	replaced, returning, behind := b.nodes[3], b.nodes[4], b.nodes[2]
	replaced.stop()
	time.Sleep(replaced.cfg.DeadTime / 2)
	returning.stop()
	waitIn(t, time.Minute, func() bool { _, votes := behind.Member(spare.id); return votes })
	if _, votes := behind.Member(returning.id); !votes {
		t.Fatal("the spare has replaced the wrong voter")
	}
	behind.stop()
	mustProposeAny(t, b, 1)
	for _, n := range b.nodes[:2] {
		b.f.kill(n.host, b.hosts())
		n.stop()
	}
	time.Sleep(5 * time.Second)

	returning.restart()
	behind.restart()
	waitIn(t, time.Minute, func() bool { return b.leader() != nil })
	mustProposeAny(t, b, 1)
	b.same()
}
