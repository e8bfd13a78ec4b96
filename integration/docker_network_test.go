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
	p := &machinePair{t: t, in: newLab(t)}
	p.server = p.in.newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	p.home = p.in.newNode(nodeOptions{docker: debianDocker}).atSite(p.in.newSite(10), 12)
	ufw := p.server.installFirewalls()
	ufw.sh("ufw allow 9640; ufw --force enable")
	p.server.initCluster()
	p.home.startAgent()
	p.server.cli("network", "create", "mesh", "--docker")
	p.home.joinAt(p.server, "192.0.2.1")
	p.home.docker("network", "inspect", "mesh") // joinAt has waited for the node to be ready.
	p.stacksMeet()

	atServer, atHome := p.server.project("shop", vaultProject), p.home.project("shop", vaultProject)
	atServer.compose("up", "-d", "web", "db")
	atHome.compose("up", "-d", "--join", "app")
	p.server.docker("run", "-d", "--name", "guest", "--restart", "always", testx.BusyboxName, "sleep", "infinity")
	p.toolsSeeThem()

	server := p.server
	p.isProtected("at first")
	ufw.sh("ufw reload")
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
func (p *machinePair) stacksMeet() {
	for name, b := range map[string]*node{"left": p.server, "right": p.home} {
		b.docker("network", "prune", "--force")
		b.awaitDockerNetwork("mesh")
		b.project(name, composeServer+"services: {"+name+": {<<: *server, environment: {WHO: "+name+"}, restart: always}}\nnetworks:\n  default: {name: mesh, external: true}\n").plain("up", "-d")
	}
	p.server.gets("left-left-1", map[string]string{"right": "right"})
	p.home.gets("right-right-1", map[string]string{"left": "left"})
}

func (p *machinePair) toolsSeeThem() {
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
func (p *machinePair) isProtected(when string) {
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

func (p *machinePair) isClosed(when string, web, db []string) {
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
