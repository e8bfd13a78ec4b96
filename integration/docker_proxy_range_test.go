//go:build release

package integration

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// trustingProject is a compose file with one service that accepts only clients in Docker's default range,
// 172.16.0.0/12. It is a format string whose arguments are the names of the service and of the external network.
const trustingProject = composeServer + `services:
  %[1]s:
    <<: *server
    restart: always
    environment: {TRUSTED: 172.16.0.0/12}
    command: [sh, -c, 'echo %[1]s >/tmp/index.html; printf "A:$$TRUSTED\nD:*\n" >/conf; exec httpd -f -p 0.0.0.0:80 -c /conf -h /tmp']
networks:
  default: {name: %[2]s, external: true}
`

// TestDockerProxyRange checks that a shared network can stay in Docker's address range. The test creates the network
// with the command suggested by `stellar compose up`.
//
// The services accept only clients in Docker's range, and must reach each other across machines. They must be
// unreachable from other Docker networks, including the default bridge.
func TestDockerProxyRange(t *testing.T) {
	t.Parallel()
	const network = "proxy_net"
	server, home, _ := newLab(t).startServerAndHome(nodeOptions{docker: debianDocker})
	ufw := server.installFirewalls()
	ufw.sh("ufw allow 9640; ufw --force enable")
	for _, b := range []*node{server, home} {
		b.docker("network", "create", network)
		b.docker("network", "create", "ordinary")
		b.docker("run", "-d", "--name", "guest", "--restart", "always", "--stop-signal", "KILL", testx.BusyboxName, "sleep", "infinity")
		b.docker("run", "-d", "--name", "neighbor", "--restart", "always", "--stop-signal", "KILL", "--network", "ordinary", testx.BusyboxName, "sleep", "infinity")
	}
	edge, wiki := server.project("edge", fmt.Sprintf(trustingProject, "edge", network)), server.project("wiki", fmt.Sprintf(trustingProject, "wiki", network))
	cloud := home.project("cloud", fmt.Sprintf(trustingProject, "cloud", network))
	for _, project := range []*composeDir{edge, wiki, cloud} {
		project.plain("up", "-d")
	}
	server.serveOnHost("7070")
	ufw.sh("ufw allow from 172.16.0.0/12 to any port 7070")

	prediction := edge.compose("up", "-d", "--dry-run")
	t.Log(prediction)
	wantOutput(t, prediction, 0, "would be connected in place", "variable TRUSTED of the service edge")
	bare := server.project("bare", composeServer+"services: {app: {<<: *server}}")
	wantOutput(t, bare.try("up", "-d", "--dry-run"), 0, "`ufw allow from 172.16.0.0/12 to any port 7070`")
	offer := regexp.MustCompile(`stellar (network create .*)`).FindStringSubmatch(prediction.stderr)
	if offer == nil {
		t.Fatal("the dry run offers no network")
	}
	server.cli(strings.Fields(offer[1])...)
	for _, project := range []*composeDir{edge, cloud} {
		if r := project.compose("up", "-d"); strings.Contains(r.stderr, "but not the") {
			t.Errorf("up still warns: %v", r)
		}
	}

	works := func() {
		t.Helper()
		server.gets("edge-edge-1", map[string]string{"cloud": "cloud", "wiki": "wiki", "192.0.2.1:7070": "host"})
		home.gets("cloud-cloud-1", map[string]string{"edge": "edge"})
		members := append(server.dockerAddresses("wiki-wiki-1"), home.dockerAddresses("cloud-cloud-1")...)
		for _, b := range []*node{server, home} {
			for _, outsider := range []string{"guest", "neighbor"} {
				if got := b.answered(outsider, append(members, hostResolver)...); len(got) != 1 || got[0] != hostResolver {
					t.Errorf("%s on %s reaches %v, want only the internet", outsider, b.name, got)
				}
			}
		}
		server.eventually("check finds nothing", func() error { return clean(server.checkReport("--all-nodes")) })
	}
	works()
	for _, b := range []*node{server, home} {
		b.daemon.stop(syscall.SIGTERM)
		b.daemon.start(b)
		b.docker("network", "create", "later") // Docker still finds a free subnet.
	}
	works()
}
