//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// databaseImage is busybox with a volume that only the image declares, as most databases' images have.
const databaseImage = "docker.io/stellar/database:test"

// newMeshPair starts two machines that have databaseImage and the managed network mesh.
func newMeshPair(t *testing.T) *machinePair {
	image := testx.MustBusybox(t)
	image.Name, image.Volumes = databaseImage, map[string]struct{}{"/data": {}}
	p := newMachinePair(t, nodeOptions{docker: newDocker, images: []testx.Image{image}})
	p.server.cli("network", "create", "mesh", "--docker")
	p.server.awaitDockerNetwork("mesh")
	p.home.awaitDockerNetwork("mesh")
	return p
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
	p := newMeshPair(t)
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
// in a Docker network that `up` connects.
func TestProjectsOfOneNameStayApart(t *testing.T) {
	t.Parallel()
	p := newMeshPair(t)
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
	p.home.fetchesNothing("shop-app-1", "db")
	p.home.docker("start", "shop-db-1")
	p.server.awaitName("shop-db-1", p.home.name)

	t.Log("a join")
	shop[p.server].refuses(7, "db runs both here and on "+p.home.name, "--yes", "up", "-d", "--join")
	shop[p.server].compose("down", "db")
	shop[p.server].compose("up", "-d", "--join")
	p.server.fetches("shop-app-1", "db", p.home.name)
}

// keepsApart checks that the app of a project reaches only its own machine's database, even while that is stopped.
func (p *machinePair) keepsApart(project string) {
	p.t.Helper()
	app, db := project+"-app-1", project+"-db-1"
	for m, other := range map[*node]*node{p.server: p.home, p.home: p.server} {
		m.awaitName(db, m.name, other.name)
		m.fetches(app, "db", m.name)
		m.docker("stop", db)
		m.fetchesNothing(app, "db", db)
		m.docker("start", db)
		m.fetches(app, db, m.name)
	}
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

// TestConnectedNamesKeepTheirMeaning connects the network apps on two hosts. At home, panel runs, wiki is stopped, and db
// is in a network outside the cluster. The server runs all three in apps.
func TestConnectedNamesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: newDocker})
	server, home := p.server, p.home
	p.connectSameNames()
	p.keepsNames()
	home.findsExactly("--all-nodes")

	t.Log("without the agent")
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.keepsNames()
	home.docker("stop", "panel")
	home.fetchesNothing("proxy", "panel")
	home.docker("start", "panel")
	home.startAgent()
	p.keepsNames()

	t.Log("a reboot")
	home.powerOff()
	home.powerOnWithDocker(true)
	p.keepsNames()

	t.Log("a removal, as in a recreation")
	home.docker("rm", "--force", "panel", "db")
	home.startsServer("later", "--network", "apps") // Once its name is known, the removals are too.
	server.fetches("proxy", "later", "later@"+home.name)
	home.fetchesNothing("proxy", "panel", "db")
}

func (p *machinePair) connectSameNames() {
	p.server.docker("network", "create", "apps")
	for _, name := range []string{"proxy", "panel", "wiki", "db", "blog"} {
		p.server.startsServer(name, "--network", "apps")
	}
	p.home.docker("network", "create", "apps")
	p.home.docker("network", "create", "private")
	for _, name := range []string{"proxy", "panel", "wiki"} {
		p.home.startsServer(name, "--network", "apps")
	}
	p.home.startsServer("db", "--network", "private")
	p.home.docker("network", "connect", "private", "proxy")
	p.home.docker("stop", "wiki")
	p.home.stellarDocker("connect", "apps")
	p.server.stellarDocker("connect", "apps", "--yes")
}

func (p *machinePair) keepsNames() {
	p.t.Helper()
	server, home := p.server, p.home
	home.fetches("proxy", "blog", "blog@"+server.name)
	home.fetches("proxy", "db.apps", "db@"+server.name)
	home.fetches("proxy", "db", "db@"+home.name)
	for _, name := range []string{"panel", "panel.apps", "panel.apps.stellar.internal"} {
		home.fetches("proxy", name, "panel@"+home.name)
		server.fetches("proxy", name, "panel@"+server.name)
	}
	home.fetchesNothing("proxy", "wiki", "wiki.apps", "wiki.apps.stellar.internal")
}

// startsServer starts a Docker container that answers with NAME@MACHINE.
func (b *node) startsServer(name string, flags ...string) {
	b.t.Helper()
	args := append([]string{"run", "-d", "--name", name, "--restart", "unless-stopped", "--stop-signal", "SIGKILL"}, flags...)
	b.docker(append(args, testx.BusyboxName, "sh", "-c", "echo "+name+"@"+b.name+" >/tmp/index.html; exec httpd -f -h /tmp")...)
}

// fetches waits until a Docker container gets an answer from a host. Several requests must then all get the wanted page.
func (b *node) fetches(container, host, want string) {
	b.t.Helper()
	var pages string
	b.eventually(container+" reaches "+host, func() (err error) {
		pages, err = b.daemon.do("exec", container, "sh", "-ec", "for i in 1 2 3 4 5 6; do timeout 5 wget -qO- http://"+host+"/; done >/tmp/pages; sort -u /tmp/pages")
		return err
	})
	if pages != want {
		b.t.Errorf("for %s on %s, %s leads to %q, want %q", container, b.name, host, pages, want)
	}
}

// fetchesNothing checks that a running Docker container gets an answer from none of the hosts.
func (b *node) fetchesNothing(container string, hosts ...string) {
	b.t.Helper()
	for _, host := range hosts {
		if page := b.docker("exec", container, "sh", "-c", "timeout 2 wget -qO- http://"+host+"/; true"); page != "" {
			b.t.Errorf("for %s on %s, %s leads to %s", container, b.name, host, page)
		}
	}
}
