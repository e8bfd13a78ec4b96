//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// lanAddress is the host's first on the LAN.
func (n *node) lanAddress() string { return fmt.Sprintf("192.0.2.%d", n.name[0]-'a'+1) }

// getsAddress takes the host's address away and gives it another one, under whatever runs.
func (n *node) getsAddress(address string) {
	n.t.Helper()
	n.host.Run(n.t, "ip", "address", "del", n.lanAddress()+"/24", "dev", "eth0")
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

// TestClusterAddressChangeUnderAgent: a host gets another address while its agent runs,
// the leader's, too. The agent listens there by itself, in the same process; Raft reaches
// it, and the others' routes lead there. What runs loses no packet within the host.
func TestClusterAddressChangeUnderAgent(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitVoters(t, nodes)
	for _, n := range nodes {
		n.routed(nodes...)
	}
	watchAddresses(t, nodes...)
	eps, lost := pairs(nodes)
	leader, others := leaderIn(t, nodes, nodes[0])
	for i, moved := range []*node{others[0], leader} {
		address := fmt.Sprintf("192.0.2.%d", 101+i)
		began := time.Now()
		moved.getsAddress(address)
		wantMoved(t, nodes, moved, address)
		t.Logf("%s moved: routes of the others lead to it after %s", moved.name, time.Since(began).Round(time.Millisecond))
		select {
		case err := <-moved.ended:
			t.Fatalf("the agent of %s has ended: %v\n%s", moved.name, err, moved.tail())
		default:
		}
		moved.awaitReady()
		awaitVoters(t, nodes)
		for _, n := range nodes {
			n.reaches(eps[n].Container, eps[moved].Address)
			moved.reaches(eps[moved].Container, eps[n].Address)
		}
		moved.committed(time.Now(), unique("moved"))
		sameState(t, nodes)
	}
	for n, l := range lost {
		wantNoLoss(t, "within "+n.name, l)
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
