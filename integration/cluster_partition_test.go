//go:build release

package integration

import (
	"errors"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// cutDirections are the ways to cut a node off.
var cutDirections = []struct {
	name  string
	hooks []string
}{
	{"both ways", []string{"input", "output"}},
	{"nothing comes in", []string{"input"}},
	{"nothing goes out", []string{"output"}},
}

// TestClusterPartition: the majority goes on, containers on both sides keep their
// packets, and after the healing all have the same state.
func TestClusterPartition(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	eps := map[*node]endpoint{}
	for _, n := range nodes {
		n.routed(nodes...)
		eps[n] = n.start(unique("run-" + n.name))
	}
	for _, tt := range cutDirections {
		leader, others := leaderIn(t, nodes, nodes[0])
		lost := others[0].pinging(eps[others[0]].Container, eps[leader].Address)
		heal := leader.cut(tt.hooks...)
		others[0].committed(time.Now(), unique("majority"))

		// Who is alone attaches from its own subnet, and says that it is alone.
		id := unique("alone")
		leader.runContainer(testx.Run{ID: id, Labels: networked()})
		leader.eventually("a provisional endpoint", func() error {
			if s := leader.endpoints()["default/"+id].State; s != "provisional" {
				return errors.New(s)
			}
			return nil
		})
		leader.reaches(id, eps[others[1]].Address)
		heal()
		wantNoLoss(t, tt.name, lost)
		sameState(t, nodes)
		awaitVoters(t, nodes)
	}
}
