//go:build release

package integration

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const splitFile = composeServer + `name: shop
networks: {front: {}, back: {}}
volumes: {data: {}}
services:
  proxy: {<<: *server, environment: {WHO: proxy}, networks: [front], depends_on: [app], restart: unless-stopped, pull_policy: "${PULL:-never}"}
  app: {<<: *server, image: redis, environment: {WHO: "app${VERSION:-1}"}, networks: [front, back], depends_on: [db], restart: unless-stopped}
  db:
    image: redis
    pull_policy: never
    command: [redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --protected-mode, "no"]
    networks: [back]
    volumes: ["data:/data"]
    restart: unless-stopped
`

// startMixedPair forms a cluster of a public server with nerdctl, and a machine behind a NAT with Docker.
// It returns the folders of splitFile.
func startMixedPair(t *testing.T) (cloud, home *composeDir) {
	images := []testx.Image{imageWith(t, "docker.io/library/redis:latest", "redis-server", "redis-cli")}
	in := newLab(t)
	cloud = in.newNode(nodeOptions{nerdctl: true, images: images}).atPublic(1).project("shop", splitFile)
	home = in.newNode(nodeOptions{docker: debianDocker, images: images}).atSite(in.newSite(10), 12).project("shop", splitFile)
	cloud.initCluster()
	home.startAgent()
	home.joinAt(cloud.node, "192.0.2.1")
	return cloud, home
}

// reboot is a power failure and a start. Docker starts before the agent.
func (b *node) reboot() {
	b.t.Helper()
	b.powerOff()
	b.powerOnWithDocker(b.daemon != nil)
}

// composeSays runs `stellar compose`, and expects an exit code and a text among its messages.
func (m *composeDir) composeSays(code int, text string, args ...string) {
	m.t.Helper()
	if r := m.try(args...); r.code != code || !strings.Contains(r.stderr, text) {
		m.t.Errorf("stellar compose %s: want exit code %d and %q, got %v", strings.Join(args, " "), code, text, r)
	}
}

// services returns those that have containers, running or not.
func (m *composeDir) services() string {
	names := strings.Fields(strings.NewReplacer("shop-", "", "-1", "").Replace(m.nerd("ps", "-a", "--format", "{{.Names}}")))
	return strings.Join(slices.Sorted(slices.Values(names)), " ")
}

// tar runs tar in the database's volume.
func (m *composeDir) tar(flags, archive string) {
	m.t.Helper()
	volume := strings.TrimSpace(m.nerd("volume", "inspect", "--format", "{{.Mountpoint}}", "shop_data"))
	if r := m.output(m.command(volume, "tar", flags, archive, ".")); r.code != 0 {
		m.t.Fatalf("tar: %v", r)
	}
}

// splitProject has a proxy on the only server, and an app with its database behind a NAT.
type splitProject struct {
	t           *testing.T
	cloud, home *composeDir
	rows        int // in the database
}

// holds checks each machine's services, and that the app finds all earlier rows. It adds a row.
func (p *splitProject) holds(step, atCloud, atHome string) {
	p.t.Helper()
	if cloud, home := p.cloud.services(), p.home.services(); cloud != atCloud || home != atHome {
		p.t.Fatalf("%s: the server has %q and home has %q, want %q and %q", step, cloud, home, atCloud, atHome)
	}
	p.home.eventually(step+": the app finds its data", func() error {
		out, err := p.home.shell("shop-app-1", fmt.Sprintf("timeout 3 redis-cli -h db sadd rows %d >/dev/null && timeout 3 redis-cli -h db scard rows", p.rows))
		if err != nil || strings.TrimSpace(out) != strconv.Itoa(p.rows+1) {
			return errors.Join(fmt.Errorf("got %q, want %d rows", out, p.rows+1), err)
		}
		return nil
	})
	p.rows++
}

// TestSplitProject lives through a project on two machines, with Docker at home and nerdctl on the server.
func TestSplitProject(t *testing.T) {
	t.Parallel()
	cloud, home := startMixedPair(t)
	p := &splitProject{t: t, cloud: cloud, home: home}

	home.compose("up", "-d", "app")
	cloud.composeSays(7, "--join", "up", "-d", "proxy")
	cloud.composeSays(0, "app, db on "+home.name, "up", "-d", "--join", "proxy")
	p.holds("the first up", "proxy", "app db")
	p.update()
	p.downAndUp()
	p.withoutLeaderOrAgent()
	p.addService()
	p.moveDatabase()
	p.movePublishedService()

	home.compose("down", "app")
	cloud.composeSays(0, "Network shop-back stays, with its --allow-from, grants.", "down")
	if kept := cloud.cli("network", "inspect", "shop-back"); !strings.Contains(kept, "6379") || !strings.Contains(kept, "203.0.113.0/24") {
		t.Errorf("the last down has lost settings:\n%s", kept)
	}
	cloud.cli("network", "rm", "--yes", "shop-back")
	if left := cloud.projectNetworks("shop"); len(left) > 0 {
		t.Errorf("the networks %v remain", left)
	}
}

func (p *splitProject) update() {
	p.home.write(".env", "VERSION=2\nPULL=always\n")
	p.home.compose("pull") // No registry exists, so a pull of the proxy's image would fail.
	p.home.composeSays(0, "proxy on "+p.cloud.name, "up", "-d")
	p.cloud.compose("up", "-d")
	p.cloud.gets("shop-proxy-1", map[string]string{"app": "app2"})
	p.home.plain("up", "-d")
	p.holds("an update", "proxy", "app db")

	p.cloud.composeSays(0, "app, db on "+p.home.name, "ps")
	p.home.composeSays(0, "proxy on "+p.cloud.name, "ps")
	for _, verb := range []string{"logs", "exec", "restart"} {
		extra := map[string][]string{"exec": {"true"}}[verb]
		p.cloud.composeSays(4, "service db is on "+p.home.name, append([]string{verb, "db"}, extra...)...)
		p.home.composeSays(4, "service proxy is on "+p.cloud.name, append([]string{verb, "proxy"}, extra...)...)
	}
}

// downAndUp takes each machine down in turn. The network back is only at home.
func (p *splitProject) downAndUp() {
	p.cloud.cli("network", "allow", "default", "shop-back", "--port", "tcp/6379")
	p.cloud.cli("network", "set", "shop-back", "--allow-from", "203.0.113.0/24")
	state := func() string {
		return fmt.Sprint(p.cloud.cli("network", "ls"), p.cloud.cli("network", "inspect", "shop-back"), p.cloud.endpointsOf("shop-proxy-1")[0].Address.As4()[2], p.home.endpointsOf("shop-db-1")[0].Address.As4()[2])
	}
	before := state()
	for _, m := range []*composeDir{p.home, p.cloud} {
		if r := m.compose("down"); strings.Contains(r.stderr, "ended with the network") || m.services() != "" {
			p.t.Errorf("down on %s: %v", m.name, r)
		}
		m.compose("up", "-d")
	}
	p.holds("down and up", "proxy", "app db")
	p.cloud.eventually("the networks are as before", func() error {
		if after := state(); after != before || !strings.Contains(after, "6379") || !strings.Contains(after, "203.0.113.0/24") {
			return fmt.Errorf("before:\n%s\nafter:\n%s", before, after)
		}
		return nil
	})
}

func (p *splitProject) withoutLeaderOrAgent() {
	if err := p.cloud.stopAgent(syscall.SIGTERM); err != nil {
		p.t.Fatal(err)
	}
	p.home.reboot()
	p.home.awaitReady()
	p.holds("a reboot", "proxy", "app db")
	p.home.write(".env", "VERSION=3\n")
	p.home.compose("up", "-d")
	p.holds("an update without a leader", "proxy", "app db")

	if r := p.cloud.output(p.cloud.command("/", "ln", "-s", filepath.Join(p.cloud.dir, "data"), "/var/lib/stellar")); r.code != 0 { // /var/lib is private
		p.t.Fatal(r)
	}
	p.cloud.try("up", "-d") // Docker goes on without the agent, and nerdctl refuses.
	p.holds("an update without the agent", "proxy", "app db")
	p.cloud.startAgent()
	p.cloud.awaitReady()
	p.cloud.gets("shop-proxy-1", map[string]string{"app": "app3"})
}

func (p *splitProject) addService() {
	for _, m := range []*composeDir{p.cloud, p.home} {
		m.write("compose.yaml", splitFile+"  worker: {<<: *server, networks: [front], depends_on: [app]}\n")
		m.composeSays(0, "No machine has worker. To start that here, type: stellar compose up -d worker", "up", "-d")
	}
	p.holds("a new service in the file", "proxy", "app db")
	p.cloud.compose("up", "-d", "worker")
	p.holds("the new service's start", "proxy worker", "app db")
}

func (p *splitProject) moveDatabase() {
	p.cloud.composeSays(0, "service db keeps its data on "+p.home.name, "up", "-d", "db")
	p.cloud.eventually("check reports the second copy", func() error {
		if out := p.cloud.checkOutput(); !strings.Contains(out, "service-copies") {
			return errors.New(out)
		}
		return nil
	})
	p.cloud.compose("down", "db")
	p.cloud.nerd("volume", "rm", "shop_data")
	p.holds("a second copy that was taken back", "proxy worker", "app db")

	archive := filepath.Join(p.t.TempDir(), "data.tgz")
	p.home.composeSays(0, "This machine no longer has db.", "down", "db")
	p.home.tar("-czf", archive)
	p.cloud.compose("create", "db")
	p.cloud.tar("-xzf", archive)
	p.cloud.compose("up", "-d", "db")
	p.holds("the move", "db proxy worker", "app")

	p.home.compose("up", "-d", "app")
	p.home.compose("up", "-d")
	p.holds("an update after the move", "db proxy worker", "app")
	if out := p.home.checkOutput() + p.cloud.checkOutput(); strings.Contains(out, "service-copies") || strings.Contains(out, "compose-override") {
		p.t.Errorf("check after the move:\n%s", out)
	}
}

// movePublishedService moves a service with ports from home to the public server, without a terminal. Only the first
// command that would open a service's port to the internet asks.
func (p *splitProject) movePublishedService() {
	file := func(toolPort string) string {
		return composeServer + `services:
  admin: {<<: *server, environment: {WHO: admin}, ports: ["8081:80"]}
  tool: {<<: *server, ports: ["` + toolPort + `"]}
`
	}
	home, cloud := p.home.project("panel", file("127.0.0.1:8082:80")), p.cloud.project("panel", file("127.0.0.1:8082:80"))
	wantOutput(p.t, home.unattended("stellar compose up -d admin"), 0)
	wantOutput(p.t, cloud.unattended("stellar compose up -d --join tool"), 0)
	wantOutput(p.t, home.unattended("stellar compose down admin"), 0)

	wantOutput(p.t, cloud.unattended("stellar compose up -d admin"), 2, "Really open 8081/tcp of admin to the internet?", "192.0.2.1", `"127.0.0.1:8081:80/tcp"`)
	if names := cloud.nerd("ps", "--all", "--format", "{{.Names}}"); strings.Contains(names, "admin") {
		p.t.Errorf("after the refusal, the server has the containers\n%s", names)
	}
	cloud.compose("up", "-d", "admin")
	cloud.serves(p.cloud.lab.lan.Outside, "192.0.2.1:8081", "admin")
	wantOutput(p.t, cloud.unattended("stellar compose down; stellar compose up -d"), 0)

	cloud.write("compose.yaml", file("8082:80"))
	wantOutput(p.t, cloud.unattended("stellar compose up -d"), 2, "Really open 8082/tcp of tool to the internet?")
	wantOutput(p.t, home.unattended("stellar compose create admin; stellar compose down admin"), 0) // The internet does not reach the home.
	cloud.compose("down", "admin", "tool")
}
