//go:build release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestClusterAddressChangeOfAll: all three hosts get other addresses at once, so that no
// node finds another. What runs goes on, and new containers are attached. Given their old
// addresses beside the new ones for a while, the nodes meet there, agree on the new ones,
// and do without the old ones.
func TestClusterAddressChangeOfAll(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	for _, n := range nodes {
		n.routed(nodes...)
	}
	watchAddresses(t, nodes...)
	eps, lost := pairs(nodes)
	moved := func(n *node) string { return fmt.Sprintf("192.0.2.%d", 100+int(n.name[0]-'a'+1)) }
	for _, n := range nodes {
		n.getsAddress(moved(n))
	}
	for _, n := range nodes {
		n.eventually(n.name+" listens at its new address", func() error {
			if out := n.host.Run(t, "ss", "-Hltn", "src", moved(n)); !strings.Contains(out, ":9640") {
				return errorText(n.host.Run(t, "ss", "-ltn"))
			}
			return nil
		})
		id := unique("alone")
		n.runContainer(testx.Run{ID: id, Labels: networked()})
		n.await(id, "provisional")
	}

	for _, n := range nodes {
		n.host.Run(t, "ip", "address", "add", n.lanAddress()+"/24", "dev", "eth0")
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
	}
	for _, n := range nodes {
		n.startAgent("--listen", "0.0.0.0:9640", "--advertise", moved(n)+":9640")
	}
	for _, n := range nodes {
		n.awaitReady()
		wantMoved(t, nodes, n, moved(n))
	}
	for _, n := range nodes {
		n.host.Run(t, "ip", "address", "del", n.lanAddress()+"/24", "dev", "eth0")
	}
	for _, n := range nodes { // one after the other
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		n.startAgent()
		n.awaitReady()
	}
	awaitVoters(t, nodes)
	for _, n := range nodes {
		for _, o := range nodes {
			n.reaches(eps[n].Container, eps[o].Address)
		}
		n.committed(time.Now(), unique("moved"))
		wantNoLoss(t, "within "+n.name, lost[n])
	}
	nodes[0].checked()
	sameState(t, nodes)
}

// TestClusterToldNewAddresses: all three hosts get other addresses at once, and `cluster join`
// names them, without a token and without a leader (docs/operations/nodes.md).
func TestClusterToldNewAddresses(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	moved := func(n *node) string { return fmt.Sprintf("192.0.2.%d", 100+int(n.name[0]-'a'+1)) }
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL) // says that it was killed
	}
	for _, n := range nodes {
		n.getsAddress(moved(n))
		n.startAgent()
	}
	for _, n := range nodes {
		for _, o := range nodes {
			if o != n {
				n.eventually(n.name+" is told of "+o.name, func() error {
					_, err := n.run("cluster", "join", moved(o))
					return err
				})
			}
		}
	}
	for _, n := range nodes {
		n.awaitReady()
		wantMoved(t, nodes, n, moved(n))
	}
	sameState(t, nodes)
}

// TestClusterMajorityMoved: two of three servers are there after a power failure, one of them
// with another address and without the last commands. They agree on a leader all the same.
func TestClusterMajorityMoved(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	a, b, c := nodes[0], nodes[1], nodes[2]
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	a.committed(time.Now(), unique("without-b"))
	for _, n := range []*node{a, c} {
		_ = n.stopAgent(syscall.SIGKILL) // says that it was killed
	}
	b.getsAddress("192.0.2.102")
	a.startAgent()
	b.startAgent()
	leaderIn(t, nodes, a)
	wantMoved(t, []*node{a}, b, "192.0.2.102")
	a.committed(time.Now(), unique("with-b"))
	c.startAgent()
	c.awaitReady()
	awaitVoters(t, nodes)
	sameState(t, nodes)
}
