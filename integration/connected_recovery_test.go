//go:build release

package integration

import (
	"syscall"
	"testing"
)

// recoveringShop has the service web on the server, the service db at home, and on each machine a container in the shared
// network proxy. All their networks are connected.
type recoveringShop struct {
	*plainDockerPair
	atServer, atHome dockerConsole
}

// TestConnectionsSurviveRecovery takes the connected networks of a compose project, and a shared network, through the
// procedures of docs/operations.
func TestConnectionsSurviveRecovery(t *testing.T) {
	t.Parallel()
	withEachDockerPair(t, nil, func(p *plainDockerPair) {
		s := &recoveringShop{plainDockerPair: p, atServer: shopConsole(p.server), atHome: shopConsole(p.home)}
		s.atServer.types(startOnServer+" && stellar docker connect shop_default proxy", 0)
		s.atHome.types(startAtHome+" && stellar docker connect --join shop_default proxy", 0)
		s.works()

		s.rejoinAfterRemoval()
		s.rejoinAfterLeave()
		s.replaceAfterReset()
		s.restoreServer()
	})
}

const (
	startOnServer = "docker network create proxy && serve edge proxy && docker compose up -d web"
	startAtHome   = "docker network create proxy && serve wiki proxy && docker compose up -d db"
)

func shopConsole(m *node) dockerConsole {
	const file = composeServer + "services: {web: {<<: *server, environment: {WHO: web}}, db: {<<: *server, environment: {WHO: db}}}"
	m.mayLog = "level=ERROR"
	return dockerConsole{m, m.project("shop", file)}
}

// fetches waits until a container reaches a web server that answers with its name.
func (s *recoveringShop) fetches(m *node, container, name string) {
	s.t.Helper()
	lastingShop{plainDockerPair: s.plainDockerPair}.fetches(m, container, name, name)
}

func (s *recoveringShop) works() {
	s.t.Helper()
	s.fetches(s.server, "edge", "wiki")
	s.fetches(s.home, "wiki", "edge")
	s.fetches(s.server, "shop-web-1", "db")
	s.server.findsExactly("--all-nodes")
}

// rejoinAfterRemoval removes the home machine while its containers run.
func (s *recoveringShop) rejoinAfterRemoval() {
	s.server.cli("node", "rm", s.home.name, "--force", "--yes")
	s.home.awaitRemoved()
	s.rejoin()
}

// rejoin joins the home machine as a new member, and follows the hints of `stellar check`.
func (s *recoveringShop) rejoin() {
	s.home.joinAt(s.server, "192.0.2.1")
	for _, command := range []string{"stellar docker connect proxy", "stellar docker connect shop_default"} {
		s.atHome.followsHint(s.atHome.reports(command), command)
	}
	s.works()
}

// replaceAfterReset disconnects a network on a machine that was reset. The cluster's outdated copy must not connect it again.
func (s *recoveringShop) replaceAfterReset() {
	if err := s.home.stopAgent(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	s.home.killDNS()
	s.home.host.Run(s.t, binary, append([]string{"agent", "reset", "--yes", "--data-dir", s.home.dir + "/data", "--run-dir", s.home.dir + "/run"}, s.home.flags...)...)
	s.home.startAgent()
	s.atHome.types("stellar docker disconnect proxy", 0, "is disconnected")
	token := writeConfig(s.t, s.server.token("--replace", s.home.name))
	s.home.cli("cluster", "join", "192.0.2.1", "--token-file", token, "--replace", s.home.name, "--yes")
	s.home.awaitReady()
	s.fetches(s.server, "shop-web-1", "db")
	s.atHome.wantInterfaces("wiki", 1)
	s.atHome.types("stellar docker connect proxy", 0, "is connected")
	s.works()
}

// rejoinAfterLeave lets the home machine leave with its containers running.
func (s *recoveringShop) rejoinAfterLeave() {
	s.home.cli("cluster", "leave", "--yes", "--force")
	s.rejoin()
}

// restoreServer restores the server's backup on a fresh machine, and starts its containers with Docker's commands.
func (s *recoveringShop) restoreServer() {
	backup := s.server.backup()
	s.server.powerOff()
	s.server = s.in.newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	s.atServer = shopConsole(s.server)
	s.server.startAgent()
	s.server.cli("cluster", "restore", backup, "--wait", "0s", "--yes")
	s.server.awaitRestored()
	s.atServer.types(startOnServer, 0)
	s.works()
}
