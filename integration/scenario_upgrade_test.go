//go:build release

package integration

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// TestReachabilityAcrossUpgrade builds the cluster of TestReachabilityMatrix with the last release, and upgrades it
// machine by machine. Its sites, ports, exit and laptop lose no request meanwhile. Afterwards the whole matrix holds.
func TestReachabilityAcrossUpgrade(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "go")
	c := &scenarioCluster{t: t, world: scenario.Matrix(), build: releasedProgram(t)}
	now := c.startMatrix()
	streams := keptPaths(c.world)
	for _, paths := range streams {
		var list []expectation
		for _, p := range paths {
			list = append(list, now.mustWork(p))
		}
		c.converge(list)
	}

	ctx, stop := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	t.Cleanup(senders.Wait)
	for name, paths := range streams {
		senders.Go(func() { c.requestInTurn(ctx, now, name, paths) })
	}
	c.upgrade(1) // A new node follows an old server, and the server is upgraded last.
	c.converge(c.sitePaths())
	stop()
	senders.Wait()
	c.probeMatrix(now, 1, "after the upgrade")
}

// keptPaths returns the paths that must work throughout an upgrade, by the feature that they use.
func keptPaths(w *scenario.World) map[string][]scenario.Path {
	paths := map[string][]scenario.Path{}
	for _, p := range w.AllPaths() {
		var feature string
		isMember := p.From.Kind == scenario.FromContainer && p.At == scenario.AtContainer && w.SourceNetwork(p) >= 0
		crossesNodes := w.NodeOf(p.From) != w.Host(p)
		switch {
		case w.Reach(p) != scenario.Allowed:
		case p.From.Kind == scenario.FromInternet && p.At == scenario.AtPublic && p.Program.Kind == "":
			feature = "ports"
		case p.From.Kind == scenario.FromLaptop && p.At != scenario.AtPublic && p.Program.Kind != scenario.FromGuest:
			feature = "laptop"
		case w.LeavesByExit(p):
			feature = "exit"
		case isMember && crossesNodes:
			feature = "containers of node " + w.Nodes[w.NodeOf(p.From)].Name
		}
		if feature != "" {
			paths[feature] = append(paths[feature], p)
		}
	}
	// A slow machine may send only a part of a list during the upgrade, and that part should have all kinds of paths.
	random := rand.New(rand.NewPCG(1, 1))
	for _, feature := range slices.Sorted(maps.Keys(paths)) {
		list := paths[feature]
		random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return paths
}

// requestInTurn sends one request after the other until ctx ends. It sends each datagram once, and a missing or wrong
// answer fails the test.
func (c *scenarioCluster) requestInTurn(ctx context.Context, now *observation, name string, paths []scenario.Path) {
	sent := 0
	for ; ctx.Err() == nil || sent < len(paths); sent++ {
		p := paths[sent%len(paths)]
		if err := now.reachesWithSends(1, p, now.world.Expect(p).Origin, wait.Timeout); err != nil {
			c.t.Errorf("%s: request %d, %s: %v", name, sent, now.world.DescribePath(p), err)
			return
		}
		time.Sleep(2 * time.Millisecond)
	}
	c.t.Logf("%s: %d requests on %d paths, none lost", name, sent, len(paths))
}
