//go:build release

package integration

import (
	"strings"
	"testing"
)

// diaryProject is placed by profiles. Compose omits app's dependency from its labels wherever db is disabled.
const diaryProject = composeServer + `services:
  app:
    <<: *server
    profiles: [server]
    networks: [default, edge]
    depends_on: {db: {condition: service_started, required: false}}
  db: {<<: *server, profiles: [home], environment: [WHO=db]}
networks: {edge: {external: true}}
`

// metricsProject runs whole on the server, and without its exporter at home.
const metricsProject = composeServer + `services:
  panel: {<<: *server, depends_on: [store]}
  store: {<<: *server}
  exporter: {<<: *server, profiles: [server]}
`

// TestPlainNetworkOnSecondMachine starts half of a project with a plain `docker compose up`, and follows the fixes of
// check and trace.
func TestPlainNetworkOnSecondMachine(t *testing.T) {
	t.Parallel()
	withEachDockerPair(t, nil, func(p *plainDockerPair) {
		for profile, m := range map[string]*node{"server": p.server, "home": p.home} {
			m.docker("network", "create", "edge")
			m.project("diary", diaryProject).plain("--profile", profile, "up", "-d")
			m.project("metrics", metricsProject).plain("--profile", profile, "up", "-d")
		}
		p.stellarDocker(p.home, "connect", "edge", "diary_default", "metrics_default")
		p.stellarDocker(p.server, "connect", "edge", "--yes")
		p.connectsAsPrinted()
		p.grantsOnePort()
		p.removesHidingPort()
	})
}

func (p *plainDockerPair) connectsAsPrinted() {
	const connect = "stellar docker connect diary_default --join"
	for _, m := range []*node{p.server, p.home} {
		if fix := m.awaitTrace("app", "db:80", "docker-network"); fix != connect {
			p.t.Fatalf("on %s, the fix of trace is %q", m.name, fix)
		}
		if out := m.says("/", "stellar check", 5, "on node "+p.server.name+": "+connect); strings.Contains(out, "metrics") {
			p.t.Errorf("on %s, check names the independent stacks:\n%s", m.name, out)
		}
	}
	p.server.says("/", "stellar trace panel store", 5, "both in Docker's plain network metrics_default on node "+p.server.name)

	p.server.says("/", connect, 0, "diary_default")
	p.server.prints("diary-app-1", "wget -qO- http://db/", "db")
	p.server.awaitTrace("app", "db:80", "", ":80 is open")
	p.server.findsExactly("--all-nodes")
}

// grantsOnePort traces without a port between two containers that would share no network on one host.
func (p *plainDockerPair) grantsOnePort() {
	fix := p.home.awaitTrace("panel", "db", "network-apart", "also metrics-store-1 on "+p.home.name)
	const grant = "stellar network allow metrics-default diary-default --port tcp/80"
	if fix != "on node "+p.server.name+": "+grant { // Only a server may change a grant.
		p.t.Fatalf("the fix is %q", fix)
	}
	p.server.cli(strings.Fields(grant)[1:]...)
	p.home.awaitTrace("panel", "db:80", "", ":80 is open")
	p.home.awaitTrace("panel", "db:81", "network-apart")
}

func (p *plainDockerPair) removesHidingPort() {
	p.server.cli("port", "add", "8080", "db:80", "--network", "diary-default")
	p.server.project("site", composeServer+`services: {web: {<<: *server, ports: ["8080:80"]}}`).plain("up", "-d")
	remove := "stellar port rm 8080/tcp --node " + p.server.name
	p.server.says("/", "stellar check", 5, remove)
	p.server.says("/", remove, 0, "8080")
	p.server.findsExactly("--all-nodes")
}
