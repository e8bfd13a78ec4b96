package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

// startCluster makes a cluster of size nodes: one is made, the others join.
func startCluster(t testing.TB, size int) []*node {
	t.Helper()
	return startClusterOf(t, size, nodeOptions{})
}

// startClusterOf is startCluster for nodes with options.
func startClusterOf(t testing.TB, size int, o nodeOptions) []*node {
	t.Helper()
	nodes := newNodes(t, size, o)
	form(nodes)
	return nodes
}

// newNodes starts count hosts with containerd on one LAN, and no agent yet.
func newNodes(t testing.TB, count int, o nodeOptions) []*node {
	t.Helper()
	lan := testx.NewLAN(t, count)
	nodes := make([]*node, count)
	for i := range nodes {
		nodes[i] = newNode(t, lan, i, o)
	}
	return nodes
}

// form makes a cluster of nodes that have no agent yet.
func form(nodes []*node) {
	nodes[0].t.Helper()
	nodes[0].startAgent("--init")
	nodes[0].awaitReady()
	for _, n := range nodes[1:] {
		n.startAgent()
		n.join(nodes[0], nodes[0].token())
	}
}

// token makes a join token.
func (n *node) token(flags ...string) string {
	n.t.Helper()
	if n.trustsSwitch {
		n.trustSwitch()
	}
	return strings.TrimSpace(n.cli(append([]string{"cluster", "token", "create"}, flags...)...))
}

// join has n join the cluster of other and waits until n is ready.
func (n *node) join(other *node, token string) {
	n.t.Helper()
	if out, err := n.tryJoin(other, token); err != nil {
		n.t.Fatalf("%v\n%s\n%s\n%s", err, out, n.tail(), other.tail())
	}
	n.awaitReady()
}

func (n *node) tryJoin(other *node, token string, flags ...string) (string, error) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	args := []string{"-a", "unix://" + filepath.Join(n.dir, "run", "stellar.sock"), "cluster", "join", other.address(), "--token-file", "-"}
	cmd := exec.CommandContext(ctx, binary, append(args, flags...)...)
	cmd.Env = append(cmd.Environ(), raceOptions)
	cmd.Stdin = strings.NewReader(token + "\n")
	var out, problems bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &problems
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("join: %w: %s", err, strings.TrimSpace(problems.String()))
	}
	return out.String(), nil
}

// address is the node-to-node port.
func (n *node) address() string {
	if i := slices.Index(n.flags, "--listen"); i >= 0 {
		return n.flags[i+1]
	}
	return fmt.Sprintf("192.0.2.%d:9640", n.name[0]-'a'+1)
}

// routed waits until n has a route to every other node's subnet.
func (n *node) routed(others ...*node) {
	n.t.Helper()
	for _, o := range others {
		if o == n {
			continue
		}
		via := fmt.Sprintf("172.16.%d.0/22 via 192.0.2.%d", (o.name[0]-'a')*4, o.name[0]-'a'+1)
		n.eventually(n.name+" has a route to "+o.name, func() error {
			if out := n.host.Run(n.t, "ip", "route"); !strings.Contains(out, via) {
				return fmt.Errorf("no %q in\n%s", via, out)
			}
			return nil
		})
	}
}

// TestThreeNodes: three commands make a cluster in which containers reach each
// other over plain routes. When the leader is killed, the others commit leases again.
func TestThreeNodes(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	var eps []endpoint
	for i, n := range nodes {
		n.routed(nodes...)
		id := fmt.Sprintf("c%s-%d", n.name, time.Now().UnixNano())
		e := n.start(id)
		if want := fmt.Sprintf("172.16.%d.2", 4*i); e.Address != want {
			t.Errorf("%s has %s, want %s", id, e.Address, want)
		}
		eps = append(eps, e)
	}
	for i, n := range nodes {
		for j, e := range eps {
			if i != j {
				n.reaches(eps[i].Container, e.Address)
			}
		}
		n.reaches(eps[i].Container, "192.0.2.254")
	}
	for _, n := range nodes {
		if out := n.cli("node", "ls"); strings.Count(out, "ready") != 3 {
			t.Errorf("node ls on %s:\n%s", n.name, out)
		}
		if out := n.cli("route", "ls", "--drift"); strings.Contains(out, "172.16") {
			t.Errorf("drift on %s:\n%s", n.name, out)
		}
	}
	sameState(t, nodes)

	awaitVoters(t, nodes)
	leader, others := leaderIn(t, nodes, nodes[0])
	endpointOf := func(n *node) endpoint { return eps[slices.Index(nodes, n)] }
	lost := others[0].pinging(endpointOf(others[0]).Container, endpointOf(others[1]).Address)
	_ = leader.stopAgent(syscall.SIGKILL)
	others[0].committed(time.Now(), unique("new"))
	wantNoLoss(t, "leader killed", lost)
	leader.returns()
	leader.kept([]endpoint{endpointOf(leader)})
	awaitVoters(t, nodes)
	sameState(t, nodes)
}

// sameState waits until all nodes hold the same state at the same index.
func sameState(t testing.TB, nodes []*node) {
	t.Helper()
	nodes[0].eventually("all nodes have the same state", func() error {
		seen, at := map[string]string{}, map[uint64]string{}
		var differ error
		for _, n := range nodes {
			var h api.RaftHash
			if err := n.ask(func(ctx context.Context, c *client.Client) (err error) {
				h, err = c.RaftHash(ctx, 0)
				return err
			}); err != nil {
				return err
			}
			if h.Hash == "" || h.Index == 0 {
				return fmt.Errorf("%+v", h)
			}
			seen[fmt.Sprintf("%s at %d", h.Hash, h.Index)] = n.name
			if other := at[h.Index]; other != "" && other != h.Hash {
				differ = fmt.Errorf("two states at index %d", h.Index)
			}
			at[h.Index] = h.Hash
		}
		if len(seen) != 1 {
			return errors.Join(differ, fmt.Errorf("%v", seen))
		}
		return nil
	})
}

// TestJoinRefusals: each is refused with the reason, and changes nothing.
func TestJoinRefusals(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	a, b, c := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{}), newNode(t, lan, 2, nodeOptions{})
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	c.host.Run(t, "ip", "route", "add", "172.16.0.0/15", "via", "192.0.2.254")
	c.startAgent("--init")
	c.awaitReady()
	if subnet := c.subnetOf("c"); subnet != "172.18.0.0/22" {
		t.Errorf("c has %s, want the first subnet outside its host's range", subnet)
	}
	refused := func(what, want string, n, at *node, token string) {
		t.Helper()
		own, _ := n.run("node", "ls") // c has a cluster of its own, b none
		a.unchanged(what, func() {
			t.Helper()
			if out, err := n.tryJoin(at, token); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v %s; want %q", what, err, out, want)
			}
		})
		if now, _ := n.run("node", "ls"); now != own {
			t.Errorf("%s: %s shows\n%s, had\n%s", what, n.name, now, own)
		}
	}
	token := a.token()
	refused("a token of another cluster", "CA is not the one in the token", b, a, c.token())
	if _, err := b.tryJoin(a, c.token(), "--wait"); err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("--wait does not end at a server of another cluster: %v", err)
	}
	refused("a damaged token", "token", b, a, token[:len(token)-3]+"AAA")
	refused("nobody there", "cannot be reached", b, &node{name: "x"}, token)
	refused("a member of another cluster", "already", c, a, token)
	refused("a revoked token", "revoked", b, a, a.revoked())
	b.host.Run(t, "ip", "route", "add", "172.16.1.0/24", "via", "192.0.2.254")
	refused("a host that uses a member's subnet", "the host uses 172.16.1.0/24", b, a, token)
	b.host.Run(t, "ip", "route", "del", "172.16.1.0/24")
	if _, err := b.poseAs("v0 (level 2)", b, a, token); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("a program that cannot read the cluster's state: %v", err)
	}
	var taken net.Listener
	if err := b.host.Do(func() (err error) {
		taken, err = net.Listen("tcp", b.address())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	refused("the port is in use", "address already in use", b, a, token)
	taken.Close()
	b.join(a, token)
	sameState(t, []*node{a, b})
	b.join(a, a.token()) // adds an address, and no member
	if out := a.cli("node", "ls"); strings.Count(out, "ready") != 2 {
		t.Errorf("node ls:\n%s", out)
	}
}
