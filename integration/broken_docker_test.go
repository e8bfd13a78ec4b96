//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/broken"
)

// serveScript is the command `serve NAME NETWORK [FLAG…]`. It starts a container that answers with $WHO, or else with its name,
// at the ports 80 and 5432.
const serveScript = `name=$1 network=$2; shift 2
exec docker run -d --name "$name" --network "$network" --restart unless-stopped --stop-signal KILL -e WHO="${WHO:-$name}" "$@" ` + testx.BusyboxName +
	` sh -c 'echo $WHO >/tmp/index.html; httpd -p 5432 -h /tmp; exec httpd -f -h /tmp'`

// brokenDiary has an app for the server, and its database for the home machine.
const brokenDiary = `x-server: &server
  image: ` + testx.BusyboxName + `
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, 'echo $$WHO >/tmp/index.html; httpd -p 5432 -h /tmp; exec httpd -f -h /tmp']
services:
  app: {<<: *server, environment: [WHO=app], networks: [default, edge], depends_on: [db]}
  db: {<<: *server, environment: ["WHO=db-on-${MACHINE}"]}
networks: {edge: {external: true}}
`

// placeScript is the command `place [PROFILE]`. It replaces the compose file by one whose services are placed by profiles. The
// service search has a volume, and the given profile or none.
const placeScript = `cat >compose.yaml <<END
x-server: &server
  image: ` + testx.BusyboxName + `
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, 'echo \$\$WHO >/tmp/index.html; exec httpd -f -h /tmp']
  environment: ["WHO=on-\${MACHINE}"]
services:
  app: {<<: *server, profiles: [a]}
  db: {<<: *server, profiles: [b]}
  search: {<<: *server, profiles: [$1], volumes: ["index:/data"]}
volumes: {index: {}}
END
. ./.env
printf 'MACHINE=%s\nCOMPOSE_PROFILES=%s\n' "$MACHINE" "$MACHINE" >.env`

// traefikScript returns the command `start-traefik [docker]`. It starts Traefik in the network edge, on that network's discovery
// socket, or else on Docker's own socket.
func traefikScript(t *testing.T, m *node) string {
	choice := "socket=" + m.discoverySocket("edge") + `; [ "${1-}" != docker ] || socket=` + m.daemon.socket() + "\n"
	mounts := append(traefikMounts(t), "$socket:/docker.sock:ro")
	return choice + "exec docker run -d --name traefik --stop-signal KILL --network edge -v " + strings.Join(mounts, " -v ") + " " + testx.BusyboxName +
		" " + traefikEntryPoint + " --global.checknewversion=false --entrypoints.web.address=:80 --providers.docker.exposedbydefault=false" +
		" --providers.providersthrottleduration=10ms --providers.docker.endpoint=unix:///docker.sock"
}

// ufwDockerScript returns the command `ufw-docker`. It appends the rules of that tool to ufw's after.rules.
func ufwDockerScript(f *firewalls) string {
	return "cat >>" + f.path("/etc/ufw/after.rules") + " <<END\n*filter\n:ufw-user-forward - [0:0]\n" + ufwDockerReturns + ufwDockerDrops + "COMMIT\nEND"
}

// newBrokenDockerBed starts the Docker bed of testdata/broken/README.md, and runs the set-up's first scripts.
func newBrokenDockerBed(t *testing.T, s broken.Setup) *brokenBed {
	t.Helper()
	version := debianDocker
	if s.NewDocker {
		version = newDocker
	}
	pair := newMachinePair(t, nodeOptions{docker: version})
	b := emptyBrokenBed(t, pair.in.lan)
	b.home = pair.site
	b.docker = map[string]*node{"a": pair.server, "b": pair.home}
	for name, m := range b.docker {
		m.mayLog = "level=ERROR"
		b.nodes[name] = m
		diary := m.project("diary", brokenDiary)
		diary.write(".env", "MACHINE="+name)
		b.workDirs[name] = diary.path
		b.install(m, "stellar", binary)
		b.install(m, "serve", b.script(serveScript))
		b.install(m, "place", b.script(placeScript))
		b.install(m, "start-traefik", b.script(traefikScript(t, m)))
	}
	b.installFirewalls(pair.server, "ufw")
	b.install(pair.server, "ufw-docker", b.script(ufwDockerScript(b.firewalls["a"])))
	b.lan.Outside.Run(t, "ip", "address", "add", outsideIPv4+"/32", "dev", "lo")
	b.addStranger(strangerIPv4, map[string]string{"172.16.0.0/12": "192.0.2.1"})
	b.listen(stranger, 80)
	b.listen("a", hostPorts...)

	edge := []broken.Script{
		{On: "a", Run: "docker network create edge; docker network create office; serve proxy edge; serve blog office; stellar docker connect edge office --yes"},
		{On: "b", Run: "docker network create edge; serve wiki edge; stellar docker connect edge --join --yes"},
	}
	if s.PlainProject {
		edge = append(edge, broken.Script{On: "a", Run: "docker network create plain; serve plain-web plain; serve plain-db plain"})
	}
	for _, script := range append(edge, s.Before...) {
		if err := b.sh(script.On, script.Run); err != nil {
			t.Fatal(err)
		}
	}
	// Both machines use the same addresses for Docker's own networks, so a probe of the other machine names its answer.
	b.closed = []broken.Probe{
		{From: "a/blog", To: "a/proxy", Port: 80},
		{From: "a/blog", To: "b/wiki", Port: 80, Answer: "wiki"},
		{From: "b/wiki", To: "a/blog", Port: 80, Answer: "blog"},
		{From: stranger, To: "a/proxy", Port: 80},
		{From: stranger, To: "b/wiki", Port: 80, Answer: "wiki"},
	}
	b.awaitOpen(t, "in the healthy bed", []broken.Probe{{From: "a/proxy", To: "b/wiki", Port: 80}, {From: "b/wiki", To: "a/proxy", Port: 80}})
	b.awaitClosed(t, "in the healthy bed", nil)
	b.healthy(t)
	return b
}
