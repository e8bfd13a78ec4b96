package integration

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

// startClusterAndSpares starts count agents. The first members of them form a cluster of servers.
func startClusterAndSpares(t testing.TB, count, members int) []*node {
	t.Helper()
	nodes := newNodes(t, count, nodeOptions{})
	form(nodes[:members])
	for _, n := range nodes[members:] {
		n.startAgent()
	}
	if members > 2 { // of two one votes
		awaitVoters(t, nodes[:members])
	}
	return nodes
}

// raftIndex is the last index of n's log, and how many of the entries the clock may have made
// since began.
func (n *node) raftIndex() (index uint64) {
	n.t.Helper()
	var s struct{ LastIndex uint64 }
	if err := json.Unmarshal([]byte(n.cli("raft", "stats", "-o", "json")), &s); err != nil || s.LastIndex == 0 {
		n.t.Fatal(err, s)
	}
	return s.LastIndex
}

// leavesNothing runs what must be refused: the plan is the same after it, and Raft has no
// entry of it. The clock makes one every ten seconds.
func (n *node) leavesNothing(what string, try func()) {
	n.t.Helper()
	began, index := time.Now(), n.raftIndex()
	n.unchanged(what, try)
	ticks := uint64(time.Since(began)/(10*time.Second)) + 1
	if now := n.raftIndex(); now > index+ticks {
		n.t.Errorf("%s: %d entries in Raft, of which the clock has made %d at most", what, now-index, ticks)
	}
}

// TestTokenTakesNoLivingMember: an unused token makes a machine a member, and can do
// nothing to one that is alive: not by its name, not by its ids. One that names a member
// puts a machine in its place. A revoked, expired or used token does nothing.
func TestTokenTakesNoLivingMember(t *testing.T) {
	t.Parallel()
	nodes := startClusterAndSpares(t, 4, 3)
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	refused := func(what, want string, try func() error) {
		t.Helper()
		a.leavesNothing(what, func() {
			t.Helper()
			if err := try(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v; want %q", what, err, want)
			}
		})
	}
	expired, expiry, revoked := a.token("--ttl", "1s"), time.Now().Add(2*time.Second), a.revoked()
	for role, why := range map[string]string{api.RoleNode: "is for role node", api.RoleServer: "does not have that member's key"} {
		token := a.token("--role", role)
		for _, at := range []*node{a, b} {
			refused("a living server's place at "+at.name+" with a token of role "+role, "token create --replace c", func() error {
				_, err := d.tryJoin(at, token, "--replace", "c")
				return err
			})
			refused("a living server's ids at "+at.name+" with a token of role "+role, why, func() error {
				_, err := c.pose(d, at, token)
				return err
			})
		}
	}
	time.Sleep(time.Until(expiry))
	for _, at := range []*node{a, b} {
		for token, state := range map[string]string{revoked: "revoked", expired: "expired"} {
			refused("a token that is "+state+" at "+at.name, state, func() error {
				_, err := d.tryJoin(at, token)
				return err
			})
		}
	}
	place := a.token("--replace", "c")
	if out := a.cli("cluster", "token", "ls", "-o", "wide"); strings.Count(out, " c\n") != 1 {
		t.Errorf("token ls:\n%s", out)
	}
	refused("the place of another than the token names", "is alive", func() error {
		_, err := d.tryJoin(a, place, "--replace", "b")
		return err
	})
	subnet := a.subnetOf("c")
	if out, err := d.tryJoin(b, place, "--replace", "c"); err != nil || !strings.Contains(out, subnet) {
		t.Fatalf("a token that names c: %v\n%s", err, out)
	}
	if got := a.subnetOf("d"); got != subnet {
		t.Errorf("d has %s, c had %s", got, subnet)
	}
	c.eventually("c knows that it was replaced", func() error {
		if out, _ := c.run("status"); !strings.Contains(out, "removed") {
			return errorText(out)
		}
		return nil
	})
	awaitVoters(t, []*node{a, b, d})

	// The leader is a member like the others: it hands over first.
	leader, others := leaderIn(t, []*node{a, b, d}, a)
	_ = c.stopAgent(syscall.SIGTERM)
	c.wipe()
	c.startAgent()
	if out, err := c.tryJoin(leader, place, "--replace", "c"); err == nil || !strings.Contains(err.Error(), "used") {
		t.Errorf("a used token: %v %s", err, out)
	}
	if out, err := c.tryJoin(leader, others[0].token("--replace", leader.name), "--replace", leader.name); err == nil || !strings.Contains(err.Error(), "join through another control node") {
		t.Errorf("at the node that is to be replaced: %v %s", err, out)
	}
	if out, err := c.tryJoin(others[0], others[0].token("--replace", leader.name), "--replace", leader.name); err != nil {
		t.Fatalf("the leader's place: %v\n%s", err, out)
	}
	awaitVoters(t, append(others, c))
}

// TestLastVoterIsNotReplaced: not by anybody. A dead member is, with any token. A token that names a worker node gives
// no higher role.
func TestLastVoterIsNotReplaced(t *testing.T) {
	t.Parallel()
	nodes := startClusterAndSpares(t, 3, 1)
	a, b, c := nodes[0], nodes[1], nodes[2]
	for _, flags := range [][]string{{"--role", "node"}, nil, {"--replace", "a"}} {
		token := a.token(flags...)
		a.leavesNothing("the last voter's place", func() {
			if out, err := b.tryJoin(a, token, "--replace", "a"); err == nil || !strings.Contains(err.Error(), "last voter") {
				t.Errorf("%v %s", err, out)
			}
		})
	}
	if out, err := b.tryJoin(a, a.token("--role", "node")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	subnet := a.subnetOf("b")
	_ = b.stopAgent(syscall.SIGKILL)
	got, err := b.pose(c, a, a.token("--replace", "b"))
	if err != nil || got.Subnet.String() != subnet || got.Role != api.RoleNode {
		t.Errorf("with a token that names the member: %+v, %v", got, err)
	}
	if out, err := c.tryJoin(a, a.token("--role", "node"), "--replace", "b"); err != nil || !strings.Contains(out, subnet) {
		t.Errorf("a dead member's place: %v\n%s", err, out)
	}
}
