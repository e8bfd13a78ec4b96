//go:build release

package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const dockerCommands = composeServer + `name: tools
services:
  web:
    <<: *server
    environment: {WHO: "${WHO:-web}"}
    ports: ["8080:80"]
    healthcheck: {test: [CMD, "true"], interval: 1h, start_period: 1h, start_interval: 200ms}
  built:
    build: .
    stop_signal: SIGKILL
    command: [sleep, infinity]
    depends_on: {web: {condition: service_healthy}}
  job: {<<: *server, profiles: [jobs], networks: [default, jobs]}
  sidecar: {<<: *server, network_mode: "service:web", command: [sleep, infinity]}
  private: {<<: *server, labels: {stellar.io/network: "false"}}
  resolving: {<<: *server, dns: [192.0.2.254]}
networks: {jobs: {}}
`

// TestDockerCommands types compose's commands on one machine that has Docker and nerdctl.
func TestDockerCommands(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	b := in.newNode(nodeOptions{docker: debianDocker, version: testx.V2}).atPublic(1)
	officeResolver(t, in.lan.Outside, "192.0.2.254:53", []byte{192, 0, 2, 254})
	b.startAgent()
	r := b.outputAgreeing(b.command("/", binary, "cluster", "init"))
	if r.code != 0 || !strings.Contains(r.stderr, "--network auto") {
		t.Fatalf("init beside Docker: %v", r)
	}
	b.awaitReady()
	p := b.project("tools", dockerCommands)
	p.write("Dockerfile", "FROM "+testx.BusyboxName+"\n")
	dockerPassesThrough(b, p)
	dockerFindsFiles(b, p)
	dockerWithoutAgent(b, p)
	dockerExternal(b)
	dockerRun(b)
	dockerBesideNerdctl(b, p)
}

func dockerPassesThrough(b *node, p *composeDir) {
	t := b.t
	p.compose("build")
	if b.docker("images", "-q", "tools-built") == "" {
		t.Error("build has made no image")
	}
	p.compose("--dry-run", "up", "-d", "web")
	if len(b.projectNetworks("tools")) > 0 {
		t.Error("--dry-run has created networks")
	}
	if r := p.compose("--ansi", "never", "up", "--wait", "--wait-timeout", "60"); strings.Contains(r.stderr, "warning:") {
		t.Errorf("up: %v", r)
	}
	if err := sameNames(b.projectNetworks("tools"), "tools-default"); err != nil {
		t.Errorf("without the profile: %v", err)
	}
	if got := b.endpointsOf("tools-private-1"); len(got) > 0 || strings.Contains(b.checkOutput(), "moby/") {
		t.Errorf("a service that declines has %+v, and check says:\n%s", got, b.checkOutput())
	}
	b.serves(b.outside, "192.0.2.1:8080", "web")
	b.gets("tools-resolving-1", map[string]string{"web.tools-default.stellar.internal": "web"})
	if out := b.docker("exec", "tools-resolving-1", "nslookup", "-type=a", "nas.office.test"); !strings.Contains(out, "192.0.2.254") {
		t.Errorf("the service's own resolver:\n%s", out)
	}
	job := p.composeCommand("run", "--rm", "-T", "-e", "A=--join", "job", "sh", "-c", "cat; wget -qO- http://web.tools-default.stellar.internal/; echo $A $0; exit 3", "--engine")
	job.Stdin = strings.NewReader("input\n")
	if r := p.output(job); r.code != 3 || r.stdout != "input\nweb\n--join --engine\n" {
		t.Errorf("run: %v", r)
	}
	if r := p.compose("exec", "-T", "sidecar", "wget", "-qO-", "http://127.0.0.1/"); r.stdout != "web\n" {
		t.Errorf("exec: %v", r)
	}
	p.compose("scale", "resolving=2")
	if len(b.endpointsOf("tools-resolving-2")) != 1 {
		t.Error("scale has added a container without Stellar's network")
	}
	p.refuses(1, "nothing", "up", "-d", "nothing")

	// A stopped container needs its networks at its next start.
	p.compose("stop")
	p.compose("down", "private")
	if !slices.Contains(b.projectNetworks("tools"), "tools-default") {
		t.Error("down of one service has left the network of the stopped ones")
	}
	if r := b.output(b.command("/", binary, "compose", "-p", "tools", "down")); r.code != 0 || len(b.projectNetworks("tools")) > 0 {
		t.Errorf("down without a file leaves %v: %v", b.projectNetworks("tools"), r)
	}
}

func dockerFindsFiles(b *node, p *composeDir) {
	t := b.t
	p.write("more.yaml", `services: {web: {environment: {WHO: "more-${SUFFIX}"}}}`)
	p.write(".env", "COMPOSE_FILE=compose.yaml:more.yaml\r\nSUFFIX=env\r\n")
	p.compose("up", "-d", "web")
	b.gets("tools-web-1", map[string]string{"web.tools-default.stellar.internal": "more-env"})
	if err := os.Remove(filepath.Join(p.path, ".env")); err != nil {
		t.Fatal(err)
	}
	piped := p.composeCommand("-f", "-", "up", "-d", "web")
	piped.Stdin = strings.NewReader(strings.Replace(dockerCommands, `ports: ["8080:80"]`, `volumes: ["./more.yaml:/more"]`, 1))
	if r := p.output(piped); r.code != 0 || !strings.Contains(b.docker("exec", "tools-web-1", "cat", "/more"), "SUFFIX") {
		t.Errorf("a file from standard input: %v", r)
	}
	p.write("compose.override.yaml", `services: {web: {environment: {WHO: own}}}`)
	p.compose("up", "-d", "web")
	b.gets("tools-web-1", map[string]string{"web.tools-default.stellar.internal": "own"})
	p.refuses(7, "-o compose.stellar.yaml", "override")
	p.compose("override", "-o", "compose.stellar.yaml")
	p.write(".env", "COMPOSE_FILE=compose.yaml:compose.override.yaml:compose.stellar.yaml\n")
	before := b.docker("ps", "-q")
	p.plain("up", "-d", "web")
	if b.docker("ps", "-q") != before {
		t.Error("the saved override differs from that of up")
	}
	p.write("broken.yaml", "services: [")
	if r := p.try("-f", "broken.yaml", "up"); r.code == 0 || !strings.Contains(r.stderr, "yaml") || strings.Contains(r.stderr, "stellar:") {
		t.Errorf("a broken file: %v", r)
	}
}

func dockerWithoutAgent(b *node, p *composeDir) {
	t, before := b.t, b.docker("ps", "-q")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.killDNS()
	if r := p.compose("up", "-d", "web"); !strings.Contains(r.stderr, "reaches no other machine") || b.docker("ps", "-q") != before {
		t.Errorf("up without an agent: %v", r)
	}
	p.compose("up", "-d", "resolving")
	if out := b.docker("exec", "tools-resolving-1", "sh", "-c", "wget -qO- http://web/; nslookup -type=a nas.office.test"); !strings.HasPrefix(out, "own") || !strings.Contains(out, "192.0.2.254") {
		t.Errorf("a container without an agent:\n%s", out)
	}
	b.startAgent()
	b.awaitReady()
	b.gets("tools-resolving-1", map[string]string{"web.tools-default.stellar.internal": "own"})
}

func dockerExternal(b *node) {
	uses := func(network string) *composeDir {
		return b.project("uses-"+network, composeServer+"services: {user: {<<: *server, networks: [n]}}\nnetworks: {n: {external: true, name: "+network+"}}\n")
	}
	uses("nowhere").refuses(4, "stellar network create nowhere", "up", "-d")
	b.docker("network", "create", "--internal", "ofdocker")
	b.cli("network", "create", "ofstellar", "--internal")
	for _, network := range []string{"ofdocker", "ofstellar"} {
		uses(network).compose("up", "-d")
		if got := b.endpointsOf("uses-" + network + "-user-1"); len(got) != 1 || got[0].Network != network || !got[0].Up() {
			b.t.Errorf("in %s: %+v", network, got)
		}
		b.silent("uses-"+network+"-user-1", "192.0.2.254", "nas.office.test")
	}
	b.docker("network", "create", "mixed")
	b.cli("network", "create", "mixed", "--internal")
	uses("mixed").refuses(7, "internal: false in Docker", "up", "-d")
}

func dockerRun(b *node) {
	run := func(args ...string) composeResult {
		return b.output(b.command("/", binary, append([]string{"run"}, args...)...))
	}
	serve := []string{testx.BusyboxName, "sh", "-c", "echo first >/tmp/index.html; exec httpd -f -h /tmp"}
	if r := run(append([]string{"-d", "--name", "first", "-p", "8081:80", "--expose", "81", "-P", "--network-alias", "uno"}, serve...)...); r.code != 0 {
		b.t.Fatalf("stellar run: %v", r)
	}
	b.serves(b.outside, "192.0.2.1:8081", "first")
	b.gets("first", map[string]string{"uno": "first"})
	if got := b.endpointsOf("first")[0].Ports; len(got) != 2 {
		b.t.Errorf("-p and -P publish %+v", got)
	}
	if r := run(append([]string{"-d", "--name", "second", "-p", "8081:80"}, serve...)...); r.code != 5 || !strings.Contains(r.stderr, "8081") || b.docker("ps", "-aq", "-f", "name=second") != "" {
		b.t.Errorf("a port that is taken: %v", r)
	}
}

func dockerBesideNerdctl(b *node, p *composeDir) {
	t := b.t
	b.env = append(b.env, b.daemon.env()[0]+":"+filepath.Dir(testx.Nerdctl(t)))
	b.nerdctl = testx.Nerdctl(t)
	b.removeAtEnd()
	if r := p.compose("ps"); !strings.Contains(r.stdout, "tools-web-1") {
		t.Errorf("ps of Docker's project: %v", r)
	}
	fresh := b.project("fresh", composeServer+"services: {web: {<<: *server}}\n")
	fresh.compose("up", "-d")
	if b.endpointsOf("fresh-web-1")[0].Namespace != "default" {
		t.Error("a new project does not use nerdctl")
	}
	fresh.refuses(7, "--engine docker", "override")
	for engine, project := range map[string]*composeDir{"nerdctl": p, "Docker ": fresh} {
		b.env = append(b.env, "STELLAR_ENGINE="+engine)
		if r := project.compose("up", "-d", "web"); !strings.Contains(r.stderr, "stays with") || !strings.Contains(project.compose("ps").stdout, "web-1") {
			t.Errorf("STELLAR_ENGINE=%s has moved a project: %v", engine, r)
		}
	}
	if len(b.endpointsOf("tools-web-1")) != 1 || len(b.endpointsOf("fresh-web-1")) != 1 {
		t.Error("a project runs with both engines")
	}
	if r := fresh.compose("up", "-d", "--engine", "docker"); !strings.Contains(r.stderr, "does not take over") || b.docker("ps", "-q", "-f", "name=fresh-web") == "" {
		t.Errorf("a move by the flag: %v", r)
	}
	fresh.refuses(2, "not docker or nerdctl", "--engine=podman", "ps")
}
