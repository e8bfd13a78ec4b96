package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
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

// gone waits until none of nodes has a route to a subnet.
func gone(nodes []*node, subnet string) {
	for _, n := range nodes {
		n.t.Helper()
		n.eventually(n.name+" has no route to "+subnet, func() error {
			if out := n.host.Run(n.t, "ip", "route", "show", subnet); strings.TrimSpace(out) != "" {
				return errorText(out)
			}
			return nil
		})
	}
}

type errorText string

func (e errorText) Error() string { return string(e) }

// wantSubnet waits until all of nodes say that the subnet is in the state.
func wantSubnet(nodes []*node, subnet, state string) {
	for _, n := range nodes {
		n.t.Helper()
		n.eventually(subnet+" is "+state, func() error {
			out, err := n.run("ipam", "ls", "-o", "wide")
			if err != nil {
				return err
			}
			for line := range strings.Lines(out) {
				if strings.Contains(line, subnet) && strings.Contains(line, state) {
					return nil
				}
			}
			return errorText(out)
		})
	}
}

// epochOf is the epoch at which n's replica says that a subnet is held.
func (n *node) epochOf(subnet string) (epoch string) {
	n.t.Helper()
	var list struct {
		Items []struct{ Subnet, Epoch string }
	}
	if err := json.Unmarshal([]byte(n.cli("ipam", "ls", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	for _, s := range list.Items {
		if s.Subnet == subnet {
			return s.Epoch
		}
	}
	return ""
}

// TestClusterRemoval: a live node that runs nothing is taken out, one that runs
// something is not, and a dead one is replaced by a machine that has lost its disk.
func TestClusterRemoval(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 4)
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	awaitVoters(t, nodes[:3])
	for _, n := range nodes {
		n.routed(nodes...)
	}
	keep := a.start("keep")

	// Of a node that runs something nothing is taken.
	c.start("busy")
	a.eventually("a knows of it", func() error {
		if out := a.cli("node", "ls"); !strings.Contains(out, "172.16.8.0/22") {
			return errorText(out)
		}
		return nil
	})
	if _, err := a.run("node", "rm", "-y", "c"); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("node rm of a node with endpoints: %v", err)
	}

	a.cli("node", "rm", "-y", "d")
	rest := []*node{a, b, c}
	gone(rest, "172.16.12.0/22")
	wantSubnet(rest, "172.16.12.0/22", "free")
	_ = d.stopAgent(syscall.SIGTERM)

	// b loses its disk, and comes back in its own place.
	_ = b.stopAgent(syscall.SIGKILL)
	c.awaitNodeEvents("b", "node-lost")
	a.awaitNodeEvents("b", "node-joined", "node-lost")
	epoch := a.epochOf("172.16.4.0/22")
	old := b.host.Run(t, "ip", "-br", "address", "show", "stellar0")
	if err := b.removeData(); err != nil {
		t.Fatal(err)
	}
	b.startAgent()
	if out, err := b.tryJoin(a, a.token()); err == nil || !strings.Contains(err.Error(), "taken") {
		t.Errorf("join by a name that is taken: %v %s", err, out)
	}
	if out, err := b.tryJoin(a, a.token(), "--replace", "b"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b.awaitReady()
	if now := b.host.Run(t, "ip", "-br", "address", "show", "stellar0"); now != old {
		t.Errorf("stellar0 is %q, was %q", now, old)
	}
	if now := a.epochOf("172.16.4.0/22"); now == epoch || now == "" {
		t.Errorf("taken over at epoch %q, it was %q before", now, epoch)
	}
	e := b.start("again")
	a.reaches("keep", e.Address)
	b.reaches("again", keep.Address)
	sameState(t, rest)
	awaitVoters(t, rest)
	a.awaitNodeEvents("b", "node-joined", "node-lost", "node-removed", "node-joined")
	c.awaitNodeEvents("d", "node-joined", "node-removed")
	b.awaitNodeEvents("*")
}

// awaitNodeEvents waits until the types of n's events about the nodes that match a pattern are exactly want.
func (n *node) awaitNodeEvents(pattern string, want ...string) {
	n.t.Helper()
	n.eventuallyAfter(20*time.Second, fmt.Sprintf("%s has the events %q about %s", n.name, want, pattern), func() error {
		var got []string
		err := n.ask(func(ctx context.Context, c *client.Client) error {
			return c.Events(ctx, api.EventQuery{Subject: pattern}, func(e api.Event) error {
				if strings.HasPrefix(e.Type, "node-") {
					got = append(got, e.Type)
				}
				return nil
			})
		})
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return err
	})
}

// subnetOf returns a node's subnet in the default network, as n's replica has it.
func (n *node) subnetOf(name string) (subnet string) {
	n.t.Helper()
	for s, holder := range n.subnets() {
		if holder == name+" held" {
			subnet = s
		}
	}
	if subnet == "" {
		n.t.Fatalf("%s has no subnet: %v", name, n.subnets())
	}
	return subnet
}

// TestPromoteNode renames two hosts whose agents run, forms a cluster of them, drains its worker node, and makes
// that node a control node.
func TestPromoteNode(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	for _, n := range []*node{a, b} {
		n.hostName = "debian"
		n.startAgent()
		n.renameHost(n.name)
	}
	a.cli("cluster", "init")
	a.awaitReady()
	b.join(a, a.token("--role", "node"))
	b.refuses(7, "working cluster", "agent", "reset", "--yes")
	for n, want := range map[*node]bool{a: true, b: false} {
		if _, err := os.Stat(filepath.Join(n.dir, "data", "tls", "ca.key")); (err == nil) != want {
			t.Errorf("the CA's key on %s: %v, want it there: %t", n.name, err, want)
		}
	}
	b.refuses(8, "node b may not do this", "raft", "promote", "b", "--force", "--yes")
	drainAndResume(t, a, b)

	subnet := a.subnetOf("b")
	a.cli("raft", "promote", "b", "--force", "--yes")
	awaitVoters(t, []*node{a, b})
	b.eventually("the promoted node can lead", func() error {
		_, err := a.run("raft", "transfer-leader", "b")
		return err
	})
	b.token()
	if now := b.subnetOf("b"); now != subnet {
		t.Errorf("the subnet of b has changed from %s to %s", subnet, now)
	}
}

// drainAndResume has a drain the node b: what runs goes on, nothing new begins until the end of it.
func drainAndResume(t *testing.T, a, b *node) {
	before := b.start("before")
	a.cli("node", "drain", "b")
	if out := a.cli("node", "ls"); !strings.Contains(out, "draining") {
		t.Errorf("node ls:\n%s", out)
	}
	b.eventually("b knows", func() error {
		if out := b.cli("node", "ls"); !strings.Contains(out, "draining") {
			return errorText(out)
		}
		return nil
	})
	b.runContainer(testx.Run{ID: "new", Labels: networked()})
	b.eventually("the new container is refused", func() error {
		if e := b.endpoints()["default/new"]; !strings.Contains(e.Reason, "drain") {
			return errorText(e.State + ": " + e.Reason)
		}
		return nil
	})
	b.refuses(124, "node is draining", "wait", "ready", "--timeout", "2s")
	b.reaches("before", "192.0.2.254")
	// A new task of a container that has an address is nothing new.
	if err := b.containerd.KillTask("default", "before"); err != nil {
		t.Fatal(err)
	}
	b.await("before", "bound")
	if err := b.containerd.StartTask("default", "before"); err != nil {
		t.Fatal(err)
	}
	if e := b.await("before", "attached"); e.Address != before.Address {
		t.Errorf("after its restart %+v, was %+v", e, before)
	}
	if e := b.endpoints()["default/new"]; e.Address != "" || e.State == "attached" {
		t.Errorf("on a draining node: %+v", e)
	}
	b.cli("node", "drain", "b", "--off")
	b.cli("wait", "ready")
	b.await("new", "attached")
	b.reaches("new", "192.0.2.254")
}

// statusOf waits until n's list of nodes gives a node that status.
func (n *node) statusOf(name, status string) {
	n.t.Helper()
	n.eventually(n.name+" shows "+name+" as "+status, func() error {
		out := n.cli("node", "ls", "--no-headers")
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); strings.TrimSuffix(f[0], "*") == name && slices.Contains(f, status) {
				return nil
			}
		}
		return errorText(out)
	})
}
