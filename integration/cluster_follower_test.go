package integration

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// joinToFollow has n join the cluster of other as a node that follows a server.
func (n *node) joinToFollow(other *node) {
	n.t.Helper()
	if out, err := n.tryJoin(other, other.token("--role", "node"), "--follow"); err != nil {
		n.t.Fatalf("%v\n%s\n%s\n%s", err, out, n.tail(), other.tail())
	}
	n.awaitReady()
}

var followsServer = regexp.MustCompile(`follows (\w+), (\d+) behind`)

// server returns which of nodes n follows, as its status says.
func (n *node) server(nodes []*node) (s *node) {
	n.t.Helper()
	n.eventually(n.name+" follows a server", func() error {
		out, _ := n.run("status")
		m := followsServer.FindStringSubmatch(out)
		for _, o := range nodes {
			if m != nil && o.name == m[1] {
				s = o
				return nil
			}
		}
		return fmt.Errorf("%s", out)
	})
	return s
}

// role is what node ls on n says of another.
func (n *node) roleOf(other *node) (role, status string) {
	n.t.Helper()
	var list struct {
		Items []struct{ Name, Role, Status string }
	}
	if err := json.Unmarshal([]byte(n.cli("node", "ls", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	for _, i := range list.Items {
		if i.Name == other.name {
			return i.Role, i.Status
		}
	}
	return "", ""
}

// startFollowed makes a cluster of three servers and two followers.
func startFollowed(t testing.TB) (servers, followers, all []*node) {
	t.Helper()
	lan := testx.NewLAN(t, 5)
	for i := range 5 {
		all = append(all, newNode(t, lan, i, nodeOptions{}))
	}
	servers, followers = all[:3], all[3:]
	all[0].startAgent("--init")
	all[0].awaitReady()
	for _, n := range servers[1:] {
		n.startAgent()
		n.join(all[0], all[0].token())
	}
	for i, n := range followers {
		n.startAgent()
		n.joinToFollow(servers[i+1]) // who does not lead passes it on
	}
	awaitVoters(t, servers)
	return servers, followers, all
}

// TestFollowers: nodes that follow have addresses, routes and commands as members of
// Raft have; the loss of the server that one follows, of its own agent, and a time
// without any server cost no packet.
func TestFollowers(t *testing.T) {
	t.Parallel()
	servers, followers, all := startFollowed(t)
	f := followers[0]
	eps := map[*node]endpoint{}
	for _, n := range all {
		n.routed(all...)
		eps[n] = n.start(unique("run-" + n.name))
	}
	for _, n := range all {
		for _, o := range all {
			if n != o {
				n.reaches(eps[n].Container, eps[o].Address)
			}
		}
		for _, o := range followers {
			if role, status := n.roleOf(o); role != "follower" || status != "ready" {
				t.Errorf("node ls on %s: %s is %q, %q", n.name, o.name, role, status)
			}
		}
		if out := n.cli("raft", "peers"); strings.Count(out, "\n") != 4 {
			t.Errorf("raft peers on %s has more than the three servers:\n%s", n.name, out)
		}
	}
	sameState(t, all)

	// A follower may do what a node may, and no more.
	if _, err := f.run("cluster", "token", "create"); err == nil {
		t.Error("a follower has made a token")
	}
	f.cli("node", "drain", f.name)
	f.cli("node", "drain", "--off", f.name)

	// The server that it follows dies.
	s := f.server(servers)
	lost := f.pinging(eps[f].Container, eps[followers[1]].Address)
	_ = s.stopAgent(syscall.SIGKILL)
	f.committed(time.Now(), unique("after"))
	if now := f.server(servers); now == s {
		t.Errorf("%s still follows %s, which is dead", f.name, s.name)
	}
	wantNoLoss(t, "the followed server killed", lost)
	s.startAgent()
	s.awaitReady()
	sameState(t, all)

	// Its own agent dies; then it comes up with no server there.
	lost = f.pinging(eps[f].Container, eps[followers[1]].Address)
	for _, n := range servers {
		_ = n.stopAgent(syscall.SIGKILL)
	}
	_ = f.stopAgent(syscall.SIGKILL)
	f.startAgent()
	f.eventually("a follower without a server attaches", func() error {
		_, err := f.run("endpoint", "inspect", eps[f].Container)
		return err
	})
	alone := unique("alone")
	f.runContainer(testx.Run{ID: alone, Labels: networked()})
	f.await(alone, "provisional")
	f.routed(all...)
	wantNoLoss(t, "no server is there", lost)
	for _, n := range servers {
		n.startAgent()
	}
	for _, n := range servers {
		n.awaitReady()
	}
	f.replicated(alone)
	f.replicated(f.start(unique("again")).Container)
	sameState(t, all)
}
