//go:build release

package integration

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/testx/need"
)

const annotated = "--annotation=stellar.io/network=true"

// TestDocker follows docs/containers.md with Debian's Docker. Each step builds on the earlier ones.
func TestDocker(t *testing.T) {
	t.Parallel()
	need.Programs(t, "musl-gcc")
	b := newEngineBed(t, "docker")
	daemon := newDockerd(t)
	daemon.start(b.node)
	b.flags = []string{"--config", writeConfig(t, "[containerd]\nignore-namespaces = [\"k8s.io\", \"moby\", \"buildkit\"]")} // of an earlier release
	form([]*node{b.node, b.peer})
	musl := filepath.Join(t.TempDir(), "musl")
	if out, err := exec.Command("musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b.importImage(musl)
	serveByCtr(b.peer, "db", networked())
	serveByCtr(b.peer, "cache", networked())
	serveByCtr(b.node, "neighbour", networked())

	b.enableDocker()
	b.dockerWithoutNetwork()
	b.dockerOnDefaultBridge()
	b.dockerOnUserDefinedNetwork()
	b.dockerDNSFlags()
	b.dockerCompose()
	b.dockerNamedNetwork()
	b.dockerRestarts(daemon)
}

// enableDocker takes the one step that `stellar check` asks for.
func (b *engineBed) enableDocker() {
	id := b.serve("early", annotated, "--network", "none")
	b.serve("plain")
	out, _ := b.run("check") // a warning may fail it
	if !strings.Contains(out, "the Docker container early asks for a network") || strings.Contains(out, "plain") {
		b.t.Errorf("check while moby is ignored:\n%s", out)
	}
	step := regexp.MustCompile(`stellar (agent config set containerd\.\S+ [\w.,]+)`).FindStringSubmatch(out)
	if step == nil {
		b.t.Fatalf("check prints no command that changes the configuration:\n%s", out)
	}
	b.cli(append(strings.Fields(step[1]), "--config", b.flags[1])...)
	b.restartAgent()
	b.await("moby/"+id, "attached")
	b.calls("early", "db", "db")
	if out, _ := b.run("check"); strings.Contains(out, "Docker container") { // as above
		b.t.Errorf("check after the step:\n%s", out)
	}
}

func (b *engineBed) restartAgent() {
	b.t.Helper()
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	b.startAgent()
	b.awaitReady()
}

// firstCall runs a container whose first instruction calls a name.
func (b *engineBed) firstCall(name, want string, flags ...string) {
	b.t.Helper()
	out := b.engine(append(append([]string{"run", "--rm", annotated}, flags...), engineImage, "/bin/probe", "call", name+":80")...)
	if !strings.HasPrefix(out, want+" ") {
		b.t.Errorf("%v: %s is answered by %q, want %s", flags, name, out, want)
	}
}

func (b *engineBed) dockerWithoutNetwork() {
	b.firstCall("db", "db", "--network", "none")
	id := b.serve("lone_1", annotated, "--network", "none", "--hostname", "solo", "--restart", "always", "--add-host", "printer:192.0.2.254",
		"--annotation", "stellar.io/aliases=single", "--annotation", "stellar.io/publish=8001:80")
	if e := b.await("moby/"+id, "attached"); e.Ifname != "eth0" {
		b.t.Errorf("%+v, want eth0", e)
	}
	b.calledAs("db", "lone_1", "lone_1", "solo", "single", id[:12])
	b.calls("lone_1", "nas.office.test", "nas")
	b.calls("lone_1", "printer", "nas")
	b.published("8001", "lone_1")
	b.firstCall("db", "db", "--network", "container:lone_1")
	b.cli("endpoint", "inspect", "lone_1")

	b.engine("rename", "early", "renamed")
	b.eventuallyAfter(events.DefaultConfig().RelistEvery, "the name follows docker rename", func() error {
		_, err := b.peer.exec("db", "probe", "call", "renamed:80")
		return err
	})
	b.unknown("early")
	b.engine("rm", "-f", "renamed")
	b.unknown("renamed")
}

// dockerAddress returns a container's address in Docker's network.
func (b *engineBed) dockerAddress(name string) string {
	return b.engine("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name)
}

func (b *engineBed) dockerOnDefaultBridge() {
	b.firstCall("db", "db")
	id := b.serve("web", annotated, "--restart", "always", "--annotation", "stellar.io/publish=8002:80", "-p", "8003:80")
	if e := b.await("moby/"+id, "attached"); e.Ifname != "stellar0" {
		b.t.Errorf("%+v, want stellar0", e)
	}
	if routes := b.engine("exec", "web", "ip", "route"); !strings.Contains(routes, "default via 172.17.0.1 dev eth0") {
		b.t.Errorf("Docker has lost the default route:\n%s", routes)
	}
	if policy := b.sh("iptables", "-S", "FORWARD"); !strings.Contains(policy, "-P FORWARD DROP") {
		b.t.Errorf("Docker's policy is not in force:\n%s", policy)
	}
	b.calledAs("db", "web", "web")
	b.calls("web", "db", "db")
	b.calls("web", "neighbour", "neighbour")
	b.answeredBy("web", "neighbour's call", func() (string, error) { return b.exec("neighbour", "probe", "call", "web:80") })
	b.calls("web", "nas.office.test", "nas")
	b.calls("web", b.dockerAddress("plain"), "plain")
	b.calls("plain", b.dockerAddress("web"), "web")
	b.calls("plain", "nas.office.test", "nas")
	for _, port := range []string{"8002", "8003"} { // Stellar's and Docker's
		b.published(port, "web")
		address := "192.0.2.1:" + port
		b.answeredBy("web", "db's call of "+address, func() (string, error) { return b.peer.exec("db", "probe", "call", address) })
		b.answeredBy("web", "neighbour's call of "+address, func() (string, error) { return b.exec("neighbour", "probe", "call", address) })
		b.answeredBy("web", "plain's call of "+address, func() (string, error) { return b.within(b.client, "exec", "plain", "probe", "call", address) })
	}
	if seen := b.engine("exec", "plain", "sh", "-c", "ip link; cat /etc/resolv.conf /etc/hosts"); strings.Contains(strings.ToLower(seen), "stellar") {
		b.t.Errorf("a container without the annotation was changed:\n%s", seen)
	}
}

func (b *engineBed) dockerOnUserDefinedNetwork() {
	b.engine("network", "create", "inner")
	b.serve("sibling", "--network", "inner", "--network-alias", "cache", "--restart", "always") // Stellar has a cache too
	b.firstCall("db", "db", "--network", "inner")
	b.firstCall("cache", "sibling", "--network", "inner")
	b.serve("app", annotated, "--network", "inner", "--restart", "always", "--annotation", "stellar.io/publish=8004:80")
	b.appResolves()
	b.calls("sibling", "app", "app")
	b.calledAs("db", "app", "app")
	b.published("8004", "app")

	// musl asks all servers at once, and takes the first answer that is not a refusal.
	want := []string{"cache=" + b.dockerAddress("sibling"), "sibling=" + b.dockerAddress("sibling"), "nas.office.test=192.0.2.254"}
	if out := b.engine("exec", "app", "sh", "-c", "musl "+strings.Join(want, " ")+" | head -n 5"); strings.Contains(out, "wrong") {
		b.t.Errorf("musl:\n%s", out)
	}
	b.eventually("musl resolves db", func() error {
		if out := b.engine("exec", "app", "sh", "-c", "musl db="+b.peer.await("db", "attached").Address+" | head -n 1"); out != "round" {
			return errors.New(out)
		}
		return nil
	})

	b.engine("stop", "-t", "0", "sibling")
	if out, err := b.within(b.client, "exec", "app", "probe", "call", "cache:80"); err == nil {
		b.t.Errorf("the name of a stopped container of Docker leads to %q", strings.TrimSpace(out))
	}
	b.engine("start", "sibling")

	b.engine("network", "connect", "inner", "web") // Docker refuses if a route of the main table covers its subnet
	b.cli("endpoint", "repair", "web")             // or wait for the next listing
	b.calls("web", "cache", "sibling")
	b.calls("web", "db", "db")
	b.engine("network", "disconnect", "inner", "web")
}

func (b *engineBed) appResolves() {
	b.t.Helper()
	for name, want := range map[string]string{
		"db": "db", "db.default": "db", "cache.default.stellar.internal": "cache",
		"cache": "sibling", "sibling": "sibling", "sibling.inner": "sibling", "nas.office.test": "nas",
	} {
		b.calls("app", name, want)
	}
}

func (b *engineBed) dockerDNSFlags() {
	b.firstCall("nas", "nas", "--dns-search", "office.test")
	b.firstCall("db", "db", "--dns-search", "office.test")
	for _, flag := range []string{"--dns=192.0.2.254", "--annotation=stellar.io/dns=false"} {
		if conf := b.engine("run", "--rm", annotated, flag, engineImage, "cat", "/etc/resolv.conf"); strings.Contains(conf, "stellar") {
			b.t.Errorf("with %s:\n%s", flag, conf)
		}
	}
	// Docker's embedded resolver as the only one, with Stellar's server behind it.
	server := b.asker("neighbour").gateway
	b.firstCall("db", "db", "--network", "inner", "--dns", server)
	b.firstCall("cache", "sibling", "--network", "inner", "--dns", server)
	b.firstCall("nas.office.test", "nas", "--network", "inner", "--dns", server)
}

const dockerComposeFile = `name: shop
services:
  api:
    build: .
    command: [/bin/probe, respond, shop-api, "80"]
    annotations: {stellar.io/network: "true", stellar.io/publish: "8005:80"}
  worker:
    build: .
    container_name: busy
    network_mode: none
    command: [/bin/probe, respond, shop-worker, "80"]
    annotations: {stellar.io/network: "true"}
  db:
    image: ` + engineImage + `
    command: [/bin/probe, respond, shop-db, "80"]
`

func (b *engineBed) dockerCompose() {
	dir := b.t.TempDir()
	writeEngineFile(b.t, filepath.Join(dir, "compose.yaml"), dockerComposeFile)
	writeEngineFile(b.t, filepath.Join(dir, "Dockerfile"), "FROM "+engineImage+"\n")
	compose := func(args ...string) {
		b.sh(append([]string{"/usr/libexec/docker/cli-plugins/docker-compose", "--project-directory", dir}, args...)...)
	}
	compose("build")
	if got := b.engine("image", "inspect", "-f", `{{index .Config.Labels "com.docker.compose.service"}}`, "shop-api"); got != "api" {
		b.t.Fatalf("compose has labelled the image with the service %q", got)
	}
	compose("up", "-d")
	b.calledAs("db", "shop-api", "api", "shop-api-1")
	b.calledAs("db", "shop-worker", "worker", "busy")
	b.calls("shop-api-1", "db", "shop-db") // its own, not Stellar's
	b.calls("shop-api-1", "cache", "cache")
	b.calls("busy", "api", "shop-api")
	b.published("8005", "shop-api")
	compose("down", "-t", "0")
	b.unknown("api")

	b.engine("run", "-d", "--name", "stray", annotated, "shop-api", "/bin/probe", "respond", "stray", "80")
	b.calledAs("db", "stray", "stray")
	b.unknown("api") // the image's label names nothing
	b.engine("rm", "-f", "stray")
}

func (b *engineBed) dockerNamedNetwork() {
	b.cli("network", "create", "staging", "--allow-namespace", "default")
	serveByCtr(b.peer, "staged", map[string]string{"stellar.io/network": "staging"})
	id := b.serve("guest", "--annotation", "stellar.io/network=staging")
	if e := b.await("moby/"+id, "rejected"); !strings.Contains(e.Reason, "--allow-namespace") {
		b.t.Errorf("the reason does not say what to type: %s", e.Reason)
	}
	b.cli("network", "set", "staging", "--allow-namespace", "default,moby")
	b.await("moby/"+id, "attached")
	b.calls("guest", "staged", "staged")
	b.calledAs("staged", "guest", "guest")
	b.engine("rm", "-f", "guest")

	b.serve("both", "--annotation", "stellar.io/network=staging,default", "--network", "inner", "--annotation", "stellar.io/publish=8006:80")
	for name, want := range map[string]string{"staged": "staged", "db": "db", "neighbour": "neighbour", "cache": "sibling", "nas.office.test": "nas"} {
		b.calls("both", name, want)
	}
	b.calledAs("staged", "both", "both")
	b.calledAs("db", "both", "both")
	b.published("8006", "both")
	b.eventually("check finds no fault in the containers", func() error {
		if out, _ := b.run("check", "-o", "json"); !strings.Contains(out, "items") || strings.Contains(out, "moby/") { // the machine may have others
			return errors.New(out)
		}
		return nil
	})
	b.engine("rm", "-f", "both")
}

func (b *engineBed) dockerRestarts(daemon *dockerd) {
	holds := func() {
		b.t.Helper()
		for port, name := range map[string]string{"8001": "lone_1", "8002": "web", "8004": "app"} {
			b.calledAs("db", name, name)
			b.calls(name, "db", "db")
			b.published(port, name)
		}
		b.appResolves()
	}
	b.engine("restart", "-t", "0", "lone_1", "web", "app")
	holds()

	if err := b.stopAgent(syscall.SIGKILL); err == nil {
		b.t.Fatal("the agent has survived SIGKILL")
	}
	holds()
	b.startAgent()
	b.awaitReady()
	holds()

	for range 2 { // the first time the containers stop
		daemon.stop(syscall.SIGTERM)
		daemon.start(b.node, "--live-restore")
		holds()
	}

	b.engine("rm", "-f", "lone_1", "web", "app", "sibling", "plain")
	b.eventually("Docker's containers have left", func() error {
		if left := b.endpoints(); len(left) != 1 {
			return fmt.Errorf("%+v", left)
		}
		return nil
	})
	b.checked()
}
