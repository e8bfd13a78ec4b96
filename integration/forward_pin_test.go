//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// TestPortNeverOpensOtherProject stops a blog beside a private project that has a service of the same name, in a connected
// and in a managed network. It then types the fixes of `check`.
func TestPortNeverOpensOtherProject(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	p.server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	p.server.cli("network", "create", "managed", "--docker")
	for _, b := range []*node{p.server, p.home} {
		b.docker("network", "create", "connected")
		b.cli("docker", "connect", "connected", "--yes")
		b.eventually("Docker has the network", func() error { _, err := b.daemon.do("network", "inspect", "managed"); return err })
	}
	for port, network := range map[string]string{"8080": "connected", "8081": "managed"} {
		console := func(b *node, name string) dockerConsole {
			file := composeServer + "services: {app: {<<: *server, environment: {WHO: " + name + "}}}\nnetworks: {default: {name: " + network + ", external: true}}"
			return dockerConsole{b, b.project(name+"-"+network, file)}
		}
		blog, next, private := console(p.home, "blog"), console(p.home, "next"), console(p.server, "private")
		address, listed := "192.0.2.1:"+port, p.server.name+" "+port+"/tcp"
		isClosed := func() {
			t.Helper()
			private.awaitPort(listed, "", cause.PortForward)
			private.types("busybox timeout 2 wget -qO- http://"+address+"/ | grep .", 1)
		}
		blog.types("docker compose up -d", 0)
		private.forward(port, "app:80", "--network", network)
		private.types("docker compose up -d", 0)
		blog.types("docker compose stop", 0)
		isClosed()
		blog.followsHint(blog.reports("docker start"), "docker start")
		private.serves(private.host, address, "blog")

		private.types("docker compose down", 0)
		blog.types("docker compose down", 0)
		next.types("docker compose up -d", 0)
		report := private.reports("to pin the port to service app of project next")
		isClosed()
		private.followsHint(report, "stellar port add")
		private.serves(private.host, address, "next")
		private.cli("port", "rm", port)
		next.types("docker compose down", 0)
	}
}

// TestPortFollowsSplitProject moves a port's target between the machines of a split project. The machine that it leaves
// takes the whole project down first.
func TestPortFollowsSplitProject(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	p.server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	file := func(who string) string {
		return composeServer + "services: {web: {<<: *server, environment: {WHO: " + who + "}}, cache: {<<: *server}}"
	}
	server, home := dockerConsole{p.server, p.server.project("shop", file("server"))}, dockerConsole{p.home, p.home.project("shop", file("home"))}
	server.types("stellar compose up -d cache", 0)
	home.types("stellar compose --yes up -d --join web", 0)
	server.forward("8080", "web:80")
	home.types("stellar compose down", 0)
	server.types("stellar compose --yes up -d web", 0)
	server.serves(server.host, "192.0.2.1:8080", "server")
	server.wantListed("service web of project shop on node "+server.name, "port", "ls")

	server.types("stellar compose down web", 0)
	home.types("stellar compose --yes up -d --join web", 0)
	server.serves(server.host, "192.0.2.1:8080", "home")
}

// TestPortNamesItsNewTarget renames a project's folder, which renames its network too. Both machines name the new network,
// and the printed command opens the port again.
func TestPortNamesItsNewTarget(t *testing.T) {
	t.Parallel()
	const file = composeServer + "services: {git: {<<: *server, environment: {WHO: git}}}"
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	p.server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	server := dockerConsole{p.server, p.server.project("unused", file)}
	code, forge := dockerConsole{p.home, p.home.project("code", file)}, dockerConsole{p.home, p.home.project("forge", file)}
	code.types("stellar compose up -d", 0)
	server.forward("8080", "git:80", "--allow-from", "203.0.113.7")
	code.types("stellar compose down", 0)
	forge.types("stellar compose up -d", 0)

	const candidate = "running under that name: service git of project forge on node "
	server.reports(candidate + forge.name + " in network forge-default")
	server.followsHint(forge.reports(candidate), "stellar port add")
	server.serves(server.host, "192.0.2.1:8080", "git")
	server.types("stellar port ls", 0, "203.0.113.7", "forge-default")
	server.types(declined("stellar node rm "+forge.name+" --force"), 1, "port 8080/tcp of node "+server.name+", service git of project forge")
}
