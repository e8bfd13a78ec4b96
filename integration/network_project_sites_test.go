//go:build release

package integration

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// TestProjectAcrossHomes: two nodes behind NATs share a project through a relay that takes no part
// in it. The project outlives the loss of the server, whose backup is older, and goes with its last node.
func TestProjectAcrossHomes(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	b, c := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12), in.newNode(nodeOptions{}).atSite(in.newSite(20), 22)
	server.startAgent("--init")
	server.awaitReady()
	server.cli("network", "create", "small", "--subnet", "172.30.0.0/24", "--subnet-prefix", "25")
	join := func(m *node) {
		m.startAgent()
		m.cli("cluster", "join", "192.0.2.1", "--token-file", writeConfig(t, server.token("--role", "node")))
		m.awaitReady()
	}
	join(b)
	file := server.backup()
	join(c)

	back := api.ProjectNetwork{Name: "shop-back", Internal: true}
	fixed := api.ProjectNetwork{Name: "shop-fixed", Subnet: netip.MustParsePrefix("172.20.0.0/28")}
	b.upProject(projectOf("shop", false, back, fixed))
	c.upProject(projectOf("shop", true, back))
	db, old := b.in(back.Name, "db"), b.in("small", "old")
	c.in(back.Name, "web")
	c.in("small", "grown")
	c.firstReply("web", db.Address)
	c.firstReply("grown", old.Address)
	c.takes("relay", b)
	c.cannot("grown", db.Address)

	b.refusesProject(api.CodeConflict, "belongs to project shop", projectOf("blog", false, back))
	server.powerOff()
	b.upProject(projectOf("shop", false, back, fixed))
	if _, err := b.client().UpProject(t.Context(), projectOf("blog", false, api.ProjectNetwork{Name: "blog"})); err == nil || !strings.Contains(err.Error(), "no leader") {
		t.Errorf("a new project without a leader: %v", err)
	}
	fresh := in.newNode(nodeOptions{}).atPublic(1)
	fresh.startAgent()
	fresh.cli("cluster", "restore", file, "--wait", "0s")
	fresh.awaitReady()
	fresh.awaitRestored()
	c.in(back.Name, "web2")
	c.firstReply("web2", db.Address)
	c.firstReply("grown", old.Address)
	fresh.followed("small")
	fresh.refusesProject(api.CodeConflict, "shop is up on b, c", projectOf("shop", false, back))

	b.removeContainers("db")
	b.wantDown("shop")
	fresh.cli("node", "rm", "--force", "--dead", "--yes", "c")
	if out := fresh.cli("network", "ls", "-o", "name"); strings.Contains(out, "shop") || strings.Contains(out, "blog") {
		t.Errorf("networks after the project's last node has gone:\n%s", out)
	}
}
