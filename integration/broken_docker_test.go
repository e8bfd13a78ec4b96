package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/wait"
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

// Both machines use the same addresses for Docker's own networks, so a probe of the other machine names its answer.
var (
	dockerOpen   = []broken.Probe{{From: "a/proxy", To: "b/wiki", Port: 80}, {From: "b/wiki", To: "a/proxy", Port: 80}}
	dockerClosed = []broken.Probe{
		{From: "a/blog", To: "a/proxy", Port: 80},
		{From: "a/blog", To: "b/wiki", Port: 80, Answer: "wiki"},
		{From: "b/wiki", To: "a/blog", Port: 80, Answer: "blog"},
		{From: stranger, To: "a/proxy", Port: 80},
		{From: stranger, To: "b/wiki", Port: 80, Answer: "wiki"},
	}
)

// newBrokenDockerPair starts the Docker bed of testdata/broken/README.md.
func newBrokenDockerPair(t *testing.T, withNewDocker bool) *brokenCluster {
	t.Helper()
	o := nodeOptions{docker: debianDocker}
	if withNewDocker {
		o.docker = newDocker
	}
	in := newLab(t)
	b := emptyBrokenCluster(t, in.lan)
	b.home, b.closed = in.newSite(firstHomeAddress), dockerClosed
	server, home := in.newNode(o).atPublic(1), in.newNode(o).atSite(b.home, 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	b.nodes = map[string]*node{"a": server, "b": home}
	b.docker = b.nodes
	for name, m := range b.nodes {
		m.mayLog = "level=ERROR"
		b.workDirs[name] = m.project("diary", brokenDiary).path
		b.install(m, "stellar", binary)
		for _, name := range []string{"list-objects", "delete-objects"} {
			b.install(m, name, b.script(fileText(t, filepath.Join(brokenDir, name+".sh"))))
		}
		b.install(m, "serve", b.script(serveScript))
		b.install(m, "place", b.script(placeScript))
		b.install(m, "start-traefik", b.script(traefikScript(t, m)))
	}
	b.lan.Outside.Run(t, "ip", "address", "add", outsideIPv4+"/32", "dev", "lo")
	b.addStranger(strangerIPv4, map[string]string{"172.16.0.0/12": "192.0.2.1"})
	b.listen(stranger, 80)
	b.listen("a", hostPorts...)

	b.mustRun(t, "a", "docker network create edge; docker network create office; serve proxy edge; serve blog office; stellar docker connect edge office --yes")
	b.mustRun(t, "b", "docker network create edge; serve wiki edge; stellar docker connect edge --join --yes")
	b.awaitOpen(t, "in the healthy bed", dockerOpen)
	b.awaitClosed(t, "in the healthy bed", nil)
	b.mustRun(t, "a", "iptables-save -t filter >../filter4; ip6tables-save -t filter >../filter6")
	b.pristine = map[string]string{"a": b.objects("a"), "b": b.objects("b")}
	return b
}

// objects returns what Docker and Stellar have on a machine.
func (b *brokenCluster) objects(name string) string {
	m := b.nodes[name]
	return m.output(m.command("/", "sh", "-ec", "PATH="+m.commandDir()+":$PATH; list-objects")).String()
}

// prepareDocker gives a set-up the original compose files and a new ufw, and runs its first scripts.
func (b *brokenCluster) prepareDocker(t *testing.T, s broken.Setup) {
	t.Helper()
	for name, m := range b.nodes {
		diary := composeDir{m, b.workDirs[name]}
		diary.write("compose.yaml", brokenDiary)
		diary.write(".env", "MACHINE="+name)
	}
	b.installFirewalls(b.nodes["a"], "ufw")
	b.install(b.nodes["a"], "ufw-docker", b.script(ufwDockerScript(b.firewalls["a"])))
	scripts := s.Before
	if s.PlainProject {
		scripts = slices.Insert(scripts, 0, broken.Script{On: "a", Run: "docker network create plain; serve plain-web plain; serve plain-db plain"})
	}
	for _, script := range scripts {
		b.mustRun(t, script.On, script.Run)
	}
	if len(scripts) > 0 {
		b.awaitOpen(t, "in the healthy bed", dockerOpen)
		b.awaitClosed(t, "in the healthy bed", nil)
		b.healthy(t)
	}
}

// redial gives the home the public address 192.0.2.host.
func (b *brokenCluster) redial(host int) {
	b.home.setPublic(host)
	b.redialled = host != firstHomeAddress
}

// resetDocker removes what a set-up and its fixes have added. Each machine must then have its first objects again, so
// that no set-up depends on an earlier one.
func (b *brokenCluster) resetDocker(t *testing.T) {
	t.Helper()
	b.mustRun(t, "a", "iptables-restore ../filter4; ip6tables-restore ../filter6")
	if b.redialled {
		b.redial(firstHomeAddress)
	}
	b.mustRun(t, "b", "delete-objects")
	b.mustRun(t, "a", "delete-objects server")
	for name, want := range b.pristine {
		wait.Until(t, "node "+name+" has its first objects", func() error {
			if got := b.objects(name); got != want {
				return fmt.Errorf("got %s\nwant %s", got, want)
			}
			return nil
		})
	}
	b.awaitOpen(t, "after the set-up", dockerOpen)
	b.healthy(t)
}
