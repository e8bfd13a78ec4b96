package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

// lanAddress is the host's first on the LAN.
func (n *node) lanAddress() string { return fmt.Sprintf("192.0.2.%d", n.name[0]-'a'+1) }

// getsAddress takes the host's address away and gives it another one, under whatever runs.
func (n *node) getsAddress(address string) {
	n.t.Helper()
	n.host.Run(n.t, "ip", "-4", "address", "flush", "dev", "eth0")
	n.host.Run(n.t, "ip", "address", "add", address+"/24", "dev", "eth0")
	n.host.Run(n.t, "ip", "route", "replace", "default", "via", "192.0.2.254")
}

// pairs starts two containers on each node, of which one pings the other.
func pairs(nodes []*node) (eps map[*node]endpoint, lost map[*node]func() (int, int)) {
	eps, lost = map[*node]endpoint{}, map[*node]func() (int, int){}
	for _, n := range nodes {
		eps[n] = n.start(unique("run-" + n.name))
		lost[n] = n.pinging(eps[n].Container, n.start(unique("mate-"+n.name)).Address)
	}
	return eps, lost
}

// wantMoved waits until all of nodes know the address of moved, and lead packets there.
func wantMoved(t *testing.T, nodes []*node, moved *node, address string) {
	t.Helper()
	for _, n := range nodes {
		if n == moved {
			continue
		}
		leadsTo(t, []*node{n}, n.subnetOf(moved.name), address)
		n.eventually(n.name+" shows the new address of "+moved.name, func() error {
			out, err := n.run("raft", "peers")
			if err == nil && !strings.Contains(out, address+":9640") {
				err = errorText(out)
			}
			return err
		})
	}
}

// TestClusterAddressChanges gives hosts other addresses: while their agents run, during a power failure, and all at
// once. Raft and the routes follow, and what runs loses no packet within its host.
func TestClusterAddressChanges(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	for _, n := range nodes {
		n.routed(nodes...)
	}
	watchAddresses(t, nodes...)
	eps, lost := pairs(nodes)
	works := func(moved *node) {
		t.Helper()
		awaitVoters(t, nodes)
		for _, n := range nodes {
			n.awaitPacket(eps[n].Container, eps[moved].Address)
			moved.awaitPacket(eps[moved].Container, eps[n].Address)
		}
		moved.committed(time.Now(), unique("moved"))
		sameState(t, nodes)
	}

	t.Log("a voter moves while its agent runs, and then the leader")
	leader, others := leaderIn(t, nodes, nodes[0])
	for i, moved := range []*node{others[0], leader} {
		address := fmt.Sprintf("192.0.2.%d", 101+i)
		moved.getsAddress(address)
		wantMoved(t, nodes, moved, address)
		if len(moved.ended) > 0 {
			t.Fatalf("the agent of %s has ended\n%s", moved.name, moved.tail())
		}
		moved.awaitReady()
		works(moved)
	}

	t.Log("a voter moves during a power failure")
	moveDuringOutage(t, nodes)
	works(nodes[1])

	t.Log("all hosts move at once")
	moveAll(t, nodes)
	works(nodes[0])
	for n, l := range lost {
		wantNoLoss(t, "within "+n.name, l)
	}
}

// moveDuringOutage lets two of three voters return after a power failure. The second one has another address, and
// lacks the last commands. They must elect a leader before the third one returns.
func moveDuringOutage(t *testing.T, nodes []*node) {
	const address = "192.0.2.110"
	a, b, c := nodes[0], nodes[1], nodes[2]
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	a.committed(time.Now(), unique("without-b"))
	for _, n := range []*node{a, c} {
		_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	}
	b.getsAddress(address)
	a.startAgent()
	b.startAgent()
	leaderIn(t, nodes, a)
	wantMoved(t, []*node{a}, b, address)
	a.committed(time.Now(), unique("with-b"))
	c.returns()
}

// moveAll gives all hosts other addresses, so that no node finds another. `cluster join` then names them, without a
// token and without a leader, as docs/cluster.md says.
func moveAll(t *testing.T, nodes []*node) {
	address := map[*node]string{}
	for i, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
		address[n] = fmt.Sprintf("192.0.2.%d", 121+i)
	}
	for _, n := range nodes {
		n.getsAddress(address[n])
		n.startAgent()
	}
	for _, n := range nodes {
		for _, other := range nodes {
			if other == n {
				continue
			}
			n.eventually(n.name+" is told of "+other.name, func() error {
				_, err := n.run("cluster", "join", address[other])
				return err
			})
		}
	}
	for _, n := range nodes {
		n.awaitReady()
		wantMoved(t, nodes, n, address[n])
	}
}

// leadsTo waits until all of nodes have one route to a subnet, by way of via.
func leadsTo(t *testing.T, nodes []*node, subnet, via string) {
	t.Helper()
	for _, n := range nodes {
		n.eventually(n.name+" has a route to "+subnet+" via "+via, func() error {
			out := n.host.Run(t, "ip", "route", "show", subnet)
			if !strings.Contains(out, "via "+via+" ") || strings.Count(out, "via") != 1 {
				return errorText(out)
			}
			return nil
		})
	}
}
