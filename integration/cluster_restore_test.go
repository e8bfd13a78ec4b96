package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// subnets returns the holder and the state of each used subnet of the default network, as n's replica has them.
func (n *node) subnets() map[string]string {
	n.t.Helper()
	var list struct {
		Items []struct{ Network, Subnet, Node, State string }
	}
	if err := json.Unmarshal([]byte(n.cli("ipam", "ls", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	out := map[string]string{}
	for _, s := range list.Items {
		if s.Network == "default" && s.State != "free" {
			out[s.Subnet] = s.Node + " " + s.State
		}
	}
	return out
}

// leased waits until n's replica says that each address has its container.
func (n *node) leased(eps ...endpoint) {
	n.t.Helper()
	for _, e := range eps {
		n.eventually(e.Address+" is replicated as "+e.Container+"'s", func() error {
			var a api.Address
			if err := n.ask(func(ctx context.Context, c *client.Client) (err error) {
				a, err = c.Address(ctx, mustAddr(e.Address))
				return err
			}); err != nil {
				return err
			}
			switch {
			case a.Owner == nil || a.Owner.Container != e.Container:
				return fmt.Errorf("%s is not %s's: %+v, owner %+v", e.Address, e.Container, a, a.Owner)
			case a.State != "attached" && a.State != "bound" || a.Provisional:
				return fmt.Errorf("%+v", a)
			}
			return nil
		})
	}
}

// generation is the cluster's, as n knows it.
func (n *node) generation() (g int) {
	n.t.Helper()
	var s struct{ Generation int }
	if err := json.Unmarshal([]byte(n.cli("raft", "stats", "-o", "json")), &s); err != nil {
		n.t.Fatal(err)
	}
	return s.Generation
}

// TestClusterRestore: a snapshot is restored after more leases, a server and a follower have
// come. No subnet has two holders, running containers keep their leases and lose no packet, and
// a join works only after the end of reclaim. Bad snapshots are refused first.
func TestClusterRestore(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 7, nodeOptions{})
	a, b, follower, server, lateFollower, joiner, foreign := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4], nodes[5], nodes[6]
	servers, members, all := []*node{a, b, server}, nodes[:5], nodes[:6]
	form(nodes[:2])
	form([]*node{foreign})
	follower.startAgent()
	follower.joinToFollow(b)
	eps := []endpoint{a.start(unique("before")), b.start(unique("before")), follower.start(unique("before"))}
	file := filepath.Join(t.TempDir(), "backup")
	b.cli("raft", "snapshot", "save", file)
	wantRestoresRefused(t, a, b, foreign, file)

	server.startAgent()
	server.join(b, b.token())
	lateFollower.startAgent()
	lateFollower.joinToFollow(server)
	after := map[*node]endpoint{}
	for _, n := range members {
		after[n] = n.start(unique("after"))
		eps = append(eps, after[n])
	}
	awaitVoters(t, servers)
	for _, n := range members {
		n.routed(members...)
		n.leased(eps...)
	}
	had := a.subnets()
	watchKernels(t, all...)
	lostByServers, lostByFollowers := a.pinging(eps[0].Container, after[server].Address), follower.pinging(eps[2].Container, after[lateFollower].Address)

	// Any node takes the file; the leader restores it.
	_, others := leaderIn(t, servers, a)
	if out := others[0].cli("raft", "snapshot", "restore", "-y", file, "-o", "json"); !strings.Contains(out, `"generation": 2`) {
		t.Errorf("restore: %s", out)
	}
	for _, n := range members {
		n.eventually(n.name+" is in the new generation", func() error {
			if g := n.generation(); g != 2 {
				return fmt.Errorf("generation %d", g)
			}
			return nil
		})
		if now := n.subnets(); !maps.Equal(now, had) {
			t.Errorf("%s: subnets %v, before the restore %v", n.name, now, had)
		}
		n.leased(eps...) // the holders' journals have what the backup has not
		n.routed(members...)
	}
	wantNoLoss(t, "restore", lostByServers)
	sameState(t, members)

	// No subnet is handed out during reclaim.
	joiner.startAgent()
	token := b.token()
	if out, err := joiner.tryJoin(b, token); err == nil || !strings.Contains(err.Error(), "end-reclaim") {
		t.Errorf("join during the re-claim: %v %s", err, out)
	}
	if now := a.subnets(); !maps.Equal(now, had) {
		t.Errorf("subnets %v, before %v", now, had)
	}
	fresh := server.start(unique("reclaim")) // in a subnet that is held already
	others[0].cli("cluster", "end-reclaim", "-y")
	joiner.join(b, token)
	for _, n := range all {
		n.routed(all...)
	}
	if now := a.subnets(); now["172.16.20.0/22"] != "f held" || len(now) != len(all) {
		t.Errorf("subnets %v", now)
	}
	for _, n := range []*node{follower, lateFollower} {
		n.replicated(n.start(unique("new")).Container)
	}
	e := joiner.start(unique("new"))
	for _, at := range all {
		at.leased(append(eps, fresh, e)...)
	}
	a.reaches(eps[0].Container, e.Address)
	wantNoLoss(t, "a restore with followers", lostByFollowers)
	sameState(t, all)
}
