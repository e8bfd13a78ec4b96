package integration

import (
	"cmp"
	"testing"
	"time"
)

// partition is a class of trouble between nodes. begin makes it and returns; it ends
// when all hear all again.
type partition struct {
	name  string
	begin func(b *faultCluster, leader *node, others []*node)
	again time.Duration // begin is called again after so long; 0: once
}

var partitions = []partition{
	{name: "leader alone", begin: func(_ *faultCluster, leader *node, others []*node) {
		apart([]*node{leader}, others)
	}},
	{name: "majority and minority", begin: func(_ *faultCluster, leader *node, others []*node) {
		apart([]*node{leader, others[0]}, others[1:])
	}},
	{name: "ring: each hears a majority, no two the same", begin: func(b *faultCluster, _ *node, _ []*node) {
		for i, n := range b.nodes {
			n.deaf(100, b.nodes[(i+2)%5], b.nodes[(i+3)%5])
		}
	}},
	{name: "one way: the leader is not heard", begin: func(_ *faultCluster, leader *node, others []*node) {
		for _, o := range others {
			o.deaf(100, leader)
		}
	}},
	{name: "one way: the leader hears nobody", begin: func(_ *faultCluster, leader *node, others []*node) {
		leader.deaf(100, others...)
	}},
	{name: "flapping each second", again: time.Second, begin: func(b *faultCluster, leader *node, others []*node) {
		b.heal()
		b.flapping = !b.flapping
		if b.flapping {
			apart([]*node{leader}, others)
		}
	}},
	{name: "50% loss", begin: func(b *faultCluster, _ *node, _ []*node) {
		for i, n := range b.nodes {
			n.deaf(50, append(append([]*node{}, b.nodes[:i]...), b.nodes[i+1:]...)...)
		}
	}},
}

// apart has nobody of one side hear anybody of the other.
func apart(side, other []*node) {
	for _, n := range side {
		n.deaf(100, other...)
	}
	for _, n := range other {
		n.deaf(100, side...)
	}
}

func (b *faultCluster) heal() {
	for _, n := range b.nodes {
		n.hears()
	}
}

// TestFaultPartitions: five voters, each class of partition, under load. Every
// node goes on giving addresses, alone or not.
func TestFaultPartitions(t *testing.T) {
	t.Parallel()
	const length = 2500 * time.Millisecond // An election starts after one second at most.
	b := startFaults(t, 5, faultOptions{})
	b.load()
	for _, p := range partitions {
		t.Log(p.name)
		leader, others := leaderIn(t, b.nodes, b.nodes[0])
		since := b.hist.now()
		for began := time.Now(); time.Since(began) < length; time.Sleep(cmp.Or(p.again, length)) {
			p.begin(b, leader, others)
		}
		b.awaitAcked(p.name, since)
		b.heal()
		b.settled()
	}
	b.finish()
}
