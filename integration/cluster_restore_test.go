package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

// subnets returns who has each subnet that somebody has, as n's replica says.
func (n *node) subnets() map[string]string {
	n.t.Helper()
	var list struct {
		Items []struct{ Subnet, Node, State string }
	}
	if err := json.Unmarshal([]byte(n.cli("ipam", "ls", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	out := map[string]string{}
	for _, s := range list.Items {
		if s.State != "free" {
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

// TestClusterRestore: a backup is restored after more leases and another node have
// come. No subnet has two holders, what runs keeps its lease, nothing is handed out
// before the end of the re-claim, and then a join works.
func TestClusterRestore(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 4)
	var nodes []*node
	for i := range 4 {
		nodes = append(nodes, newNode(t, lan, i, nodeOptions{}))
	}
	a, b, c, d := nodes[0], nodes[1], nodes[2], nodes[3]
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	eps := []endpoint{a.start(unique("before-a")), b.start(unique("before-b"))}
	file := filepath.Join(t.TempDir(), "backup")
	b.cli("raft", "snapshot", "save", file)

	c.startAgent()
	c.join(b, b.token())
	eps = append(eps, a.start(unique("after-a")), b.start(unique("after-b")), c.start(unique("after-c")))
	trio := nodes[:3]
	awaitVoters(t, trio)
	for _, n := range trio {
		n.routed(trio...)
		n.leased(eps...)
	}
	had := a.subnets()
	watchKernels(t, nodes...)
	lost := a.pinging(eps[0].Container, eps[4].Address)

	// Any node takes the file; the leader restores it.
	_, others := leaderIn(t, trio, a)
	if out := others[0].cli("raft", "snapshot", "restore", "-y", file, "-o", "json"); !strings.Contains(out, `"generation": 2`) {
		t.Errorf("restore: %s", out)
	}
	for _, n := range trio {
		n.eventually(n.name+" is in the new generation", func() error {
			if g := n.generation(); g != 2 {
				return fmt.Errorf("generation %d", g)
			}
			return nil
		})
		if now := n.subnets(); fmt.Sprint(now) != fmt.Sprint(had) {
			t.Errorf("%s: subnets %v, before the restore %v", n.name, now, had)
		}
		n.leased(eps...) // the holders' journals have what the backup has not
		n.routed(trio...)
	}
	wantNoLoss(t, "restore", lost)
	sameState(t, trio)

	// A token of before the restore that the backup does not know is not honoured, and
	// nothing is handed out.
	d.startAgent()
	token := b.token()
	if out, err := d.tryJoin(b, token); err == nil || !strings.Contains(err.Error(), "end-reclaim") {
		t.Errorf("join during the re-claim: %v %s", err, out)
	}
	if now := a.subnets(); fmt.Sprint(now) != fmt.Sprint(had) {
		t.Errorf("subnets %v, before %v", now, had)
	}
	fresh := c.start(unique("reclaim")) // in a subnet that is held already
	others[0].cli("cluster", "end-reclaim", "-y")
	d.join(b, token)
	for _, n := range nodes {
		n.routed(nodes...)
	}
	now := a.subnets()
	if now["172.16.12.0/22"] != "d held" || len(now) != 4 {
		t.Errorf("subnets %v", now)
	}
	e := d.start(unique("new"))
	for _, at := range nodes {
		at.leased(append(eps, fresh, e)...)
	}
	a.reaches(eps[0].Container, e.Address)
	sameState(t, nodes)
}
