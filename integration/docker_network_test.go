//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const vaultProject = composeServer + `name: shop
services:
  web: {<<: *server, environment: {WHO: web}, networks: [front], restart: always}
  app: {<<: *server, environment: {WHO: app}, networks: [front, back], restart: always}
  db: {<<: *server, environment: {WHO: db}, networks: [back], volumes: ["data:/data"], restart: always}
networks: {front: {}, back: {internal: true}}
volumes: {data: {}}
`

// dockerPair is a server with ufw and a machine behind a NAT, both with Docker.
type dockerPair struct {
	t            *testing.T
	server, home *node
	ufw          *firewalls
}

// newDockerPair starts the agents, which are the program build unless that is "". The home machine has not joined yet.
func newDockerPair(t *testing.T, build string) *dockerPair {
	in, p := newLab(t), &dockerPair{t: t}
	p.server = in.newNode(nodeOptions{docker: debianDocker, build: build}).atPublic(1)
	p.home = in.newNode(nodeOptions{docker: debianDocker, build: build}).atSite(in.newSite(10), 12)
	p.ufw = p.server.installFirewalls()
	p.ufw.sh("ufw allow 9640; ufw --force enable")
	p.server.startAgent()
	p.server.cli("cluster", "init", "--network", "auto")
	p.server.awaitReady()
	p.home.startAgent()
	return p
}

// dockerAddresses returns both addresses of a container in each of its networks.
func (b *node) dockerAddresses(name string) (list []string) {
	for _, e := range b.endpointsOf(name) {
		list = append(list, e.Address.String(), e.DockerAddress.String())
	}
	return list
}

// TestDockerNetworks: a network for all nodes, the tools, and the protections through restarts and Stellar's removal.
func TestDockerNetworks(t *testing.T) {
	t.Parallel()
	p := newDockerPair(t, "")
	p.server.cli("network", "create", "mesh", "--docker")
	p.home.joinAt(p.server, "192.0.2.1")
	p.home.docker("network", "inspect", "mesh") // joinAt has waited for the node to be ready.
	p.stacksMeet()
	p.nameIsTaken()
	p.firstMove()
	atServer, atHome := p.server.project("shop", vaultProject), p.home.project("shop", vaultProject)
	atServer.compose("up", "-d", "web", "db")
	atHome.compose("up", "-d", "--join", "app")
	p.server.docker("run", "-d", "--name", "guest", "--restart", "always", testx.BusyboxName, "sleep", "infinity")
	p.toolsSeeThem()

	server := p.server
	p.isProtected("at first")
	p.ufw.sh("ufw reload")
	p.isProtected("after ufw reload")
	server.daemon.stop(syscall.SIGTERM)
	server.daemon.start(server)
	p.isProtected("after a restart of dockerd")
	web, db := server.dockerAddresses("shop-web-1"), server.dockerAddresses("shop-db-1")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.isClosed("without the agent", web, db)
	p.home.gets("shop-app-1", map[string]string{"web": "web", "db": "db"})

	server.purge()
	if left := server.host.Run(t, "sh", "-c", "nft list tables; iptables-save"); strings.Contains(strings.ToLower(left), "stellar") {
		t.Errorf("cleanup leaves:\n%s", left)
	}
	p.isClosed("after the removal", web, db)
	if err := os.Remove(filepath.Join(atServer.path, "compose.override.yaml")); err != nil {
		t.Fatal(err)
	}
	atServer.plain("up", "-d")
	if got := server.answered("shop-app-1", "web", "db", hostResolver); len(got) != 3 {
		t.Errorf("without Stellar, the whole project runs on one machine, and its app reaches only %v", got)
	}
}

// stacksMeet follows the manual's lines for Portainer, on a machine that has joined after the network was created.
func (p *dockerPair) stacksMeet() {
	for name, b := range map[string]*node{"left": p.server, "right": p.home} {
		b.docker("network", "prune", "--force")
		b.eventually("Docker has the network", func() error { _, err := b.daemon.do("network", "inspect", "mesh"); return err })
		b.project(name, composeServer+"services: {"+name+": {<<: *server, environment: {WHO: "+name+"}, restart: always}}\nnetworks:\n  default: {name: mesh, external: true}\n").plain("up", "-d")
	}
	p.server.gets("left-left-1", map[string]string{"right": "right"})
	p.home.gets("right-right-1", map[string]string{"left": "left"})
}

// nameIsTaken creates a network whose name another machine's Docker already uses, and follows the hint.
func (p *dockerPair) nameIsTaken() {
	p.home.docker("network", "create", "taken")
	const problem = "Docker's network taken does not reach other machines"
	if out := p.server.cli("network", "create", "taken", "--docker", "-o", "json"); !strings.Contains(out, `"notice": "On `+p.home.name+", "+problem) {
		p.t.Errorf("create gives no notice:\n%s", out)
	}
	if out := p.home.checkOutput(); !strings.Contains(out, problem) {
		p.t.Errorf("check reports:\n%s", out)
	}
	p.home.docker("network", "rm", "taken")
	p.home.eventually("the network is Stellar's", func() error {
		if out := p.server.cli("network", "inspect", "taken"); strings.Contains(out, problem) {
			return errors.New(out)
		}
		return nil
	})
	p.server.cli("network", "rm", "taken", "--yes")
}

// firstMove takes the services off the only machine of a project. A plain `docker compose up` does not start them again.
func (p *dockerPair) firstMove() {
	project := p.home.project("whole", composeServer+"services: {stays: {<<: *server}, moves: {<<: *server}}\n")
	project.compose("up", "-d")
	running := func() string { return p.home.docker("ps", "--filter", "name=whole-", "--format", "{{.Names}}") }
	project.compose("down", "moves")
	project.plain("up", "-d")
	if running() != "whole-stays-1" {
		p.t.Errorf("after `down moves` and a plain up, the machine runs %q", running())
	}
	project.compose("down", "stays")
	project.output(project.command(project.path, "docker", "compose", "up", "-d"))
	if running() != "" {
		p.t.Errorf("after `down` of the last service and a plain up, the machine runs %q", running())
	}
	project.compose("down")
}

func (p *dockerPair) toolsSeeThem() {
	t, server := p.t, p.server
	p.home.gets("shop-app-1", map[string]string{"web": "web", "db": "db"})
	for _, address := range server.dockerAddresses("shop-web-1") {
		if out, err := p.home.run("trace", "shop-app-1", address); err != nil {
			t.Errorf("trace to %s: %v\n%s", address, err, out)
		}
	}
	if out, err := server.run("trace", "shop-web-1", "shop-db-1"); err == nil || !strings.Contains(err.Error()+out, "shop-back") {
		t.Errorf("trace across the isolation: %v\n%s", err, out)
	}
	p.home.cli("ping", "--from", "shop-app-1", "-c", "1", "shop-db-1")
	for _, b := range []*node{server, p.home} {
		b.eventually("check finds nothing", func() error {
			if out := b.checkOutput(); !strings.Contains(out, `"items": []`) {
				return errors.New(out)
			}
			return nil
		})
	}
	server.docker("run", "-d", "--name", "sql", "--network", "mesh", "-p", "5432:5432", testx.BusyboxName, "sleep", "infinity")
	server.eventually("the public database port is listed, with a warning", func() error {
		if out := server.cli("ps") + server.checkOutput(); !strings.Contains(out, "5432:5432") || !strings.Contains(out, "PostgreSQL in container sql") {
			return errors.New(out)
		}
		return nil
	})
	server.docker("rm", "-f", "sql")
}

// isProtected checks what must work and what must not, also while a grant is in force.
func (p *dockerPair) isProtected(when string) {
	p.t.Helper()
	p.home.gets("shop-app-1", map[string]string{"web": "web", "db": "db"})
	web, db := p.server.dockerAddresses("shop-web-1"), p.server.dockerAddresses("shop-db-1")
	p.isClosed(when, web, db)
	p.server.cli("network", "allow", "mesh", "shop-front", "--port", "tcp/80")
	p.home.gets("right-right-1", map[string]string{web[0]: "web", web[1]: "web", "web.shop-front": "web"})
	p.server.gets("left-left-1", map[string]string{web[0]: "web", web[1]: "web"})
	p.isClosed(when+", with a grant for another protocol", web, db)
	p.server.cli("network", "deny", "mesh", "shop-front", "--port", "tcp/80", "--yes")
}

func (p *dockerPair) isClosed(when string, web, db []string) {
	p.t.Helper()
	all := slices.Concat(web, db)
	for what, got := range map[string][]string{
		"a guest":                          p.server.answered("guest", all...),
		"another network":                  p.server.answered("left-left-1", all...),
		"another network of a far machine": p.home.answered("right-right-1", all...),
		"the project's other network":      p.server.answered("shop-web-1", db...),
		"the internal network":             p.server.answered("shop-db-1", append(web, hostResolver)...),
	} {
		if len(got) > 0 {
			p.t.Errorf("%s, %s reaches %v", when, what, got)
		}
	}
	for _, address := range all {
		script := fmt.Sprintf("ip route replace %s via 192.0.2.1 dev %s onlink; timeout 0.5 busybox wget -qO- http://%[1]s", address, p.server.port)
		if _, err := p.server.outside.Output("sh", "-c", script); err == nil {
			p.t.Errorf("%s, a stranger reaches %s", when, address)
		}
	}
	if got := p.server.answered("guest", hostResolver); len(got) == 0 {
		p.t.Errorf("%s, a guest has no way out", when)
	}
}

// TestDockerProjectMoves: after an upgrade in one step, a project of 6624efa2 moves machine by machine from labels to
// connected networks.
func TestDockerProjectMoves(t *testing.T) {
	t.Parallel()
	old := release{"6624efa2", 3}.build(t)
	p := newDockerPair(t, old)
	p.home.joinAt(p.server, "192.0.2.1")
	atServer, atHome := p.server.project("shop", vaultProject), p.home.project("shop", vaultProject)
	oldUp := func(d *composeDir, args ...string) {
		if r := d.output(d.command(d.path, old, append([]string{"compose", "up", "-d"}, args...)...)); r.code != 0 {
			t.Fatalf("up of release 6624efa2: %v", r)
		}
	}
	p.ufw.sh("ufw allow from 10.64.0.0/12 to any port 53") // only release 6624efa2 needs that
	oldUp(atServer, "web", "db")
	oldUp(atHome, "--join", "app")
	p.server.docker("exec", "shop-db-1", "sh", "-c", "echo kept >/data/row")
	works := func(step string, atServer, atHome int) {
		t.Helper()
		p.home.gets("shop-app-1", map[string]string{"web": "web", "db": "db"})
		p.server.gets("shop-web-1", map[string]string{"app": "app"})
		p.server.gets("shop-db-1", map[string]string{"app": "app"})
		if db, app := p.server.interfaces("shop-db-1"), p.home.interfaces("shop-app-1"); db != atServer || app != atHome || p.server.docker("exec", "shop-db-1", "cat", "/data/row") != "kept" {
			t.Fatalf("%s: the database has %d interfaces and the app %d, want %d and %d, and the volume", step, db, app, atServer, atHome)
		}
	}
	works("release 6624efa2", 2, 4)
	upgradeInOneStep((*node).startUpgraded, p.server, p.home)
	works("the upgrade", 2, 4)
	atServer.compose("up", "-d")
	works("the server's move", 2, 4)
	if r := atHome.compose("up", "-d"); !strings.Contains(r.stderr, "is connected in place") {
		t.Errorf("up does not connect the networks: %v", r)
	}
	works("both moves", 2, 4)
}
