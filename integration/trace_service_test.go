//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
)

// tracedProject is a compose file whose app listens on port 80 of all addresses and on 127.0.0.1:81. Creating /tmp/sick
// in the app's container makes it unhealthy, and creating /tmp/crash makes it crash.
const tracedProject = composeServer + `name: shop
services:
  proxy: {<<: *server}
  db: {<<: *server, volumes: ["data:/data"]}
  admin: {<<: *server, networks: [office]}
  app:
    <<: *server
    expose: [80]
    command: [sh, -c, 'httpd -h /tmp; httpd -p 127.0.0.1:81; until test -e /tmp/crash; do sleep 1; done; echo last words; exit 3']
    healthcheck: {test: [CMD, test, "!", -e, /tmp/sick], interval: 1s, retries: 1}
networks: {office: {}}
volumes: {data: {}}
`

// TestTraceServices runs `stellar trace` between the services of a Docker project that spans a server and a machine
// behind a NAT. The second machine joins with --role node.
func TestTraceServices(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	home := in.newNode(nodeOptions{docker: debianDocker}).atSite(in.newSite(10), 12)
	server.startAgent()
	server.cli("cluster", "init", "--network", "auto")
	server.awaitReady()
	home.startAgent()
	home.cli("cluster", "join", "192.0.2.1", "--token-file", writeConfig(t, server.token("--role", "node")))
	home.awaitReady()
	atServer := server.project("a", tracedProject)
	atServer.compose("up", "-d", "proxy", "admin")
	home.project("b", tracedProject).compose("up", "-d", "--join", "--wait", "app", "db")

	tracePorts(server, home)
	traceBlockedPorts(server, home)
	traceServiceStates(server, home)

	// Start a second copy of db on the wrong machine, the server. Stellar's compose override file would prevent this
	// mistake, but -f makes compose ignore that file.
	atServer.plain("-f", "compose.yaml", "up", "-d", "db")
	server.awaitTrace("proxy", server.docker("inspect", "-f", "{{.Id}}", "shop-db-1"), "service-stray")
	server.awaitTrace("proxy", "db:80", "", " there "+home.name+" ")
}

func tracePorts(server, home *node) {
	server.awaitTrace("proxy", "app:80", "", ":80 is open")
	server.awaitTrace("db", "app:80", "", ":80 is open")
	server.awaitTrace(server.name, "app:80", "", ":80 is open")
	home.awaitTrace("app", "proxy:80", "", ":80 is open")
	home.refuses(5, "type the command on node "+server.name, "trace", "proxy", "app:80")
	server.awaitTrace("proxy", "app:8080", "port-closed", "refuses", ":80, and not on port 8080", "exposes 80/tcp")
	server.awaitTrace("proxy", "app:81", "port-closed", "only on 127.0.0.1:81")
	server.refuses(4, "does not forward port 80", "trace", "proxy", home.name+":80")
	server.refuses(4, "does not forward port 80", "trace", "app", "192.0.2.1:80")
}

func traceBlockedPorts(server, home *node) {
	server.cli("network", "allow", "shop-office", "shop-default", "--port", "tcp/5432")
	fix := server.awaitTrace("admin", "app:80", "network-apart", "--port tcp/80")
	server.cli(strings.Fields(fix)[1:]...)
	server.awaitTrace("admin", "app:80", "", ":80 is open")

	const table = "table ip test { chain c { type filter hook forward priority 0; %s; }; }"
	home.host.Run(home.t, "nft", fmt.Sprintf(table, "tcp dport 80 drop"))
	home.host.Run(home.t, "sh", "-ec", server.awaitTrace("proxy", "app:80", "forward-drop"))
	server.awaitTrace("proxy", "app:80", "")
	// Drop packets by source port. `stellar trace` ignores source ports when it reads firewall rules. It must detect
	// this drop by trying a real connection.
	home.host.Run(home.t, "nft", fmt.Sprintf(table, "tcp sport 80 drop"))
	server.awaitTrace("proxy", "app:80", "packets-lost", "is dropped", "a program listens")
	home.host.Run(home.t, "nft", "delete table ip test")
}

func traceServiceStates(server, home *node) {
	const client = "203.0.113.9"
	forwarded := server.name + ":8000"
	server.cli("port", "add", "8000", "app:80")
	server.awaitTrace(client, forwarded, "")

	home.docker("stop", "shop-db-1")
	home.docker(strings.Fields(server.awaitTrace("app", "db", "service-stopped", "docker logs"))[1:]...)
	server.awaitTrace("app", "db:80", "")

	home.docker("exec", "shop-app-1", "touch", "/tmp/sick")
	server.awaitTrace("proxy", "app:80", "service-unhealthy", ":80 is open", "docker logs")
	server.awaitTrace(client, forwarded, "service-unhealthy")

	_, _ = home.daemon.do("exec", "shop-app-1", "touch", "/tmp/crash") // The exec may fail, because the crash can kill it.
	fix := server.awaitTrace("proxy", "app:80", "service-crashed", "on node "+home.name)
	if log := home.docker(strings.Fields(fix)[1:]...); !strings.Contains(log, "last words") {
		home.t.Errorf("%s prints %q", fix, log)
	}
	home.awaitTrace("shop-app-1", "proxy", "service-crashed")
	server.awaitTrace(client, forwarded, "service-crashed")
}
