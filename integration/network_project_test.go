package integration

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// upProject brings up a project's networks, and returns those that were added to the node.
func (n *node) upProject(s api.ProjectSpec) []string {
	n.t.Helper()
	up, err := n.tryUpProject(s)
	if err != nil {
		n.t.Fatalf("project %s on %s: %v\n%s", s.Name, n.name, err, n.tail())
	}
	return up.Added
}

func (n *node) tryUpProject(s api.ProjectSpec) (up api.ProjectUp, err error) {
	err = n.withLeader(func() (err error) {
		up, err = n.client().UpProject(n.t.Context(), s)
		return err
	})
	return up, err
}

func (n *node) refusesProject(code api.Code, want string, s api.ProjectSpec) {
	n.t.Helper()
	if _, err := n.tryUpProject(s); err == nil || api.CodeOf(err) != code || !strings.Contains(err.Error(), want) {
		n.t.Errorf("project %s on %s: %v; want %s and %q", s.Name, n.name, err, code, want)
	}
}

// wantDown leaves a project's networks, and compares those in which the node stays.
func (n *node) wantDown(project string, kept ...string) {
	n.t.Helper()
	n.eventually(n.name+" leaves project "+project, func() error {
		down, err := n.client().DownProject(n.t.Context(), project)
		if err == nil && !slices.Equal(down.Kept, kept) {
			err = fmt.Errorf("%+v, want %q kept", down, kept)
		}
		return err
	})
}

func projectOf(name string, join bool, networks ...api.ProjectNetwork) api.ProjectSpec {
	return api.ProjectSpec{Name: name, Join: join, Networks: networks}
}

// TestProjectsAndGrowth: networks that were created on the first node grow as nodes join, and the
// nodes, which are no servers, manage the networks of their projects.
func TestProjectsAndGrowth(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	a, b, c := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{}), newNode(t, lan, 2, nodeOptions{})
	a.startAgent("--init")
	a.awaitReady()
	a.cli("network", "create", "small", "--subnet", "172.30.0.0/24", "--subnet-prefix", "24")
	a.cli("network", "create", "far", "--subnet", "10.99.0.0/24", "--subnet-prefix", "25")
	a.cli("network", "allow", "small", "far")
	first := a.in("small", "first")
	a.in("default,small", "both")
	for _, n := range []*node{b, c} {
		n.startAgent()
		n.join(a, a.token("--role", "node"))
	}
	testGrowth(t, a, b, c, first)
	testProjects(t, a, b, c)
}

func testGrowth(t *testing.T, a, b, c *node, first endpoint) {
	a.followed("small")
	second := b.in("small", "second")
	if netip.MustParsePrefix("172.30.0.0/24").Contains(mustAddr(second.Address)) {
		t.Fatalf("%s is in the first prefix", second.Address)
	}
	a.firstReply("first", second.Address)
	a.firstReply("both", second.Address) // by a route that was added while it ran
	b.reaches("second", first.Address)
	b.asker("second").becomes("first", first.Address)
	a.asker("first").becomes("second", second.Address)

	c.eventually("check names the node without a subnet", func() error {
		out, _ := c.run("check") // its exit code is not in question
		if !strings.Contains(out, "node c has no subnet in network far") || !strings.Contains(out, "stellar network set far --add-subnet") {
			return errorText(out)
		}
		return nil
	})
	a.cli("network", "set", "far", "--add-subnet", "10.98.0.0/24")
	a.followed("far")
	third := c.in("far", "third")
	b.firstReply("second", third.Address) // by the grant, from an added prefix to an added prefix
	c.cannot("third", second.Address)
}

func testProjects(t *testing.T, a, b, c *node) {
	back := api.ProjectNetwork{Name: "shop-back", Internal: true}
	fixed := api.ProjectNetwork{Name: "shop-fixed", Subnet: netip.MustParsePrefix("172.20.0.0/16")}
	if added := b.upProject(projectOf("shop", false, back, fixed)); len(added) != 2 {
		t.Errorf("added %q", added)
	}
	db, dynamic := b.in(back.Name, "db"), b.in(fixed.Name, "dynamic")
	b.runContainer(testx.Run{ID: "static", Labels: map[string]string{"stellar.io/network": fixed.Name, "stellar.io/ip": "172.20.0.2"}})
	b.reaches("dynamic", b.await("static", "attached").Address)

	c.refusesProject(api.CodeConflict, "shop is up on b", projectOf("shop", false, back))
	c.refusesProject(api.CodeConflict, "belongs only to b", projectOf("shop", true, back, fixed))
	c.refusesProject(api.CodeConflict, "created by an operator", projectOf("blog", false, api.ProjectNetwork{Name: "small"}))
	c.refusesProject(api.CodeConflict, "is network shop-fixed", projectOf("blog", false, api.ProjectNetwork{Name: "blog", Subnet: netip.MustParsePrefix("172.20.1.0/24")}))
	outside := projectOf("blog", false, api.ProjectNetwork{Name: "blog", Subnet: netip.MustParsePrefix("10.5.0.0/28")})
	c.refusesProject(api.CodeDenied, "only a control node", outside)
	a.upProject(outside)
	c.upProject(projectOf("shop", true, back))
	c.in(back.Name, "web")
	c.firstReply("web", db.Address)
	c.asker("web").becomes("db", db.Address)

	// a takes no part in shop.
	a.followed(fixed.Name)
	a.host.Run(t, "ping", "-c", "1", "-w", "10", dynamic.Address)
	a.cannot("first", dynamic.Address)
	a.cli("network", "allow", "small", fixed.Name)
	a.firstReply("first", dynamic.Address)
	a.finds()
	c.finds()
	if out := a.cli("network", "inspect", back.Name); !strings.Contains(out, "Project:     shop") || strings.Contains(out, "\na ") {
		t.Errorf("network inspect:\n%s", out)
	}

	moved := fixed
	moved.Subnet = netip.MustParsePrefix("172.20.0.0/24")
	b.refusesProject(api.CodeConflict, "while containers are in it", projectOf("shop", false, moved))
	b.removeContainers("dynamic", "static")
	b.eventually("the subnet changes", func() error {
		_, err := b.client().UpProject(t.Context(), projectOf("shop", false, moved))
		return err
	})
	if e := b.in(fixed.Name, "moved"); e.Address != "172.20.0.128" {
		t.Errorf("the first address that is picked in %s is %s", moved.Subnet, e.Address)
	}
	b.removeContainers("moved")
	b.wantDown("shop", back.Name)
	if out := b.cli("network", "ls", "-o", "name"); strings.Contains(out, fixed.Name) || !strings.Contains(out, back.Name) {
		t.Errorf("networks after down:\n%s", out)
	}

	for _, n := range []*node{a, b} {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	b.startAgent()
	b.eventually("the project starts without a leader", func() error {
		_, err := b.client().UpProject(t.Context(), projectOf("shop", false, back))
		return err
	})
	b.runContainer(testx.Run{ID: "late", Labels: map[string]string{"stellar.io/network": back.Name}})
	c.reaches("web", b.await("late", "provisional").Address)
}

func (n *node) removeContainers(ids ...string) {
	n.t.Helper()
	for _, id := range ids {
		if err := n.containerd.Remove("default", id); err != nil {
			n.t.Fatal(err)
		}
	}
}
