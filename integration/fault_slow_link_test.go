//go:build release

package integration

import (
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faults"
)

// TestFaultSlowLinks: what nodes say to each other takes 75 ms, ± 50 ms, each way.
func TestFaultSlowLinks(t *testing.T) {
	const rounds, length = 2, 6 * time.Second
	var links *slowLinks
	b := startFaults(t, 3, faultOptions{before: func(nodes []*node) { links = newSlowLinks(t, nodes) }})
	b.load()
	var took, before []time.Duration
	read := func() time.Duration {
		leader, others := leaderIn(t, b.nodes, b.nodes[0])
		began := time.Now()
		if out, err := others[0].run("ipam", "ls", "--linearizable"); err != nil {
			t.Errorf("a read by %s of what %s knows: %v\n%s", others[0].name, leader.name, err, out)
		}
		return time.Since(began)
	}
	for range 15 {
		before = append(before, read())
	}
	acked := 0
	for range rounds {
		since := b.hist.now()
		links.set(75*time.Millisecond, 50*time.Millisecond)
		for began := time.Now(); time.Since(began) < length; time.Sleep(200 * time.Millisecond) {
			took = append(took, read())
		}
		b.awaitAcked("over slow links", since)
		links.set(0, 0)
		acked += b.hist.acked("", since)
		b.settled()
	}
	// A linearizable read needs a round trip, and each direction takes at least 25 ms.
	slow, quick := slices.Min(took), slices.Min(before)
	if slow < 50*time.Millisecond {
		t.Errorf("the fastest read took %s, %s over quick links: they are not slow", slow, quick)
	}
	faults.Report(t, faults.Both, "slow links, 75 ± 50 ms each way", "%d × %s: %d calls acknowledged meanwhile, the fastest linearizable read %s (%s before); %s", rounds, length, acked, slow.Round(time.Millisecond), quick.Round(time.Millisecond), b.finish())
}
