//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// databaseImage is busybox with a volume that only the image declares, as most databases' images have.
const databaseImage = "docker.io/stellar/database:test"

func newDatabaseImage(t *testing.T) testx.Image {
	image := testx.MustBusybox(t)
	image.Name, image.Volumes = databaseImage, map[string]struct{}{"/data": {}}
	return image
}

// stack writes a project whose database answers with the machine's name. If network is not empty, the project uses only
// that external network.
func (b *node) stack(name, network string) *composeDir {
	file := composeServer + fmt.Sprintf("services: {app: {<<: *server}, db: {<<: *server, image: %q, environment: [WHO=%s]}}\n", databaseImage, b.name)
	if network != "" {
		file += "networks: {default: {name: " + network + ", external: true}}\n"
	}
	return b.project(name, file)
}

// TestJoinStartsNoSecondDatabase joins two projects of the home without service names. `stellar compose` has started one
// of them, and plain `docker compose` the other.
func TestJoinStartsNoSecondDatabase(t *testing.T) {
	t.Parallel()
	p := newPlainDockerPair(t, newDocker, []testx.Image{newDatabaseImage(t)})
	p.createMesh()
	p.home.stack("shop", "").compose("up", "-d")
	p.home.stack("wiki", "mesh").plain("up", "-d")
	for name, network := range map[string]string{"shop": "", "wiki": "mesh"} {
		p.home.awaitAttached(name + "-app-1")
		p.home.awaitAttached(name + "-db-1")
		p.server.awaitName(name + "-db-1")
		onServer := p.server.stack(name, network)
		wantOutput(t, onServer.try("up", "-d", "--join"), 0, "Service db stays on "+p.home.name)
		onServer.compose("up", "-d", "--join")
		onServer.plain("up", "-d")
		onServer.hasContainers("app")
		p.server.fetches(name+"-app-1", "db", p.home.name)
		p.home.fetches(name+"-app-1", "db", p.home.name)
	}
	p.server.findsExactly("--all-nodes")
}

// TestProjectsOfOneNameStayApart runs unrelated projects of one name on two machines: shop in a managed network, and blog
// in a Docker network that `up` connects. A third machine then runs its own shop, after the other two have joined theirs.
func TestProjectsOfOneNameStayApart(t *testing.T) {
	t.Parallel()
	images := []testx.Image{newDatabaseImage(t)}
	p := newPlainDockerPair(t, newDocker, images)
	p.createMesh()
	machines, shop := []*node{p.server, p.home}, map[*node]*composeDir{}
	for _, m := range machines {
		shop[m] = m.stack("shop", "mesh")
		shop[m].plain("up", "-d")
	}
	p.keepsApart("shop")
	for _, m := range machines {
		wantOutput(t, shop[m].try("up", "-d"), 0, "stay apart")
		m.docker("network", "create", "proxy")
		blog := m.stack("blog", "proxy")
		blog.plain("up", "-d")
		blog.compose("--yes", "up", "-d")
		blog.compose("up", "-d")
	}
	p.keepsApart("shop")
	p.keepsApart("blog")
	p.server.findsExactly("--all-nodes")

	t.Log("a reboot, with the database stopped")
	p.home.docker("update", "--restart", "always", "shop-app-1")
	p.home.docker("stop", "shop-db-1")
	p.home.powerOff()
	p.home.powerOnWithDocker(true)
	p.server.startsServer("marker", "--network", "mesh")
	p.home.fetches("shop-app-1", "marker", "marker@"+p.server.name)
	p.home.fetchesNothing("db", "shop-app-1")
	p.home.docker("start", "shop-db-1")
	p.server.awaitName("shop-db-1", p.home.name)

	t.Log("a join")
	shop[p.server].refuses(7, "db runs both here and on "+p.home.name, "--yes", "up", "-d", "--join")
	shop[p.server].compose("down", "db")
	shop[p.server].compose("up", "-d", "--join")
	p.server.fetches("shop-app-1", "db", p.home.name)

	t.Log("a third machine")
	third := p.in.newNode(nodeOptions{docker: debianDocker, images: images}).atSite(p.site, 13)
	third.startAgent()
	third.joinAt(p.server, "192.0.2.1")
	third.awaitDockerNetwork("mesh")
	third.stack("shop", "mesh").plain("up", "-d")
	for _, m := range machines {
		m.awaitName("shop-db-1", third.name)
		m.fetches("shop-app-1", "db", p.home.name)
	}
	third.fetches("shop-app-1", "db", third.name)
	wantOutput(t, third.stack("shop", "mesh").try("up", "-d"), 0, "stay apart")
}

// keepsApart checks that the app of a project reaches only its own machine's database, even while that is stopped.
func (p *plainDockerPair) keepsApart(project string) {
	p.t.Helper()
	app, db := project+"-app-1", project+"-db-1"
	for m, other := range map[*node]*node{p.server: p.home, p.home: p.server} {
		m.awaitName(db, m.name, other.name)
		m.fetches(app, "db", m.name)
		m.docker("stop", db)
		m.fetchesNothing("db", app)
		m.fetchesNothing(db, app)
		m.docker("start", db)
		m.fetches(app, db, m.name)
	}
}

// createMesh creates the managed network mesh on both machines.
func (p *plainDockerPair) createMesh() {
	p.t.Helper()
	p.server.says("/", "stellar network create mesh --docker", 0)
	p.server.awaitDockerNetwork("mesh")
	p.home.awaitDockerNetwork("mesh")
}

func (b *node) awaitDockerNetwork(name string) {
	b.t.Helper()
	b.eventually("Docker has the network "+name, func() error { _, err := b.daemon.do("network", "inspect", name); return err })
}

// awaitName waits until this machine's DNS server has a name, for each of the given nodes.
func (b *node) awaitName(name string, nodes ...string) {
	b.t.Helper()
	b.eventually("the name "+name+" is known", func() error {
		out, err := b.run("dns", "ls")
		if err != nil {
			return err
		}
		var fields []string
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, name+".") {
				fields = append(fields, strings.Fields(line)...)
			}
		}
		isMissing := func(node string) bool { return !slices.Contains(fields, node) }
		if len(fields) == 0 || slices.ContainsFunc(nodes, isMissing) {
			return fmt.Errorf("the names are:\n%s", out)
		}
		return nil
	})
}
