//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestDiscoveryLasts checks that discovery recovers from outages of a machine, of the Raft leader and of dockerd. It
// covers both boot orders: dockerd before the agent, and the agent before dockerd.
func TestDiscoveryLasts(t *testing.T) {
	t.Parallel()
	b := newDiscoveryBed(t)
	b.startTraefik()
	b.startWiki(b.server, "server")
	b.startWiki(b.home, "home")
	b.home.docker(routedApp("single", "--restart", "always")...)
	allRoutes := func() {
		t.Helper()
		b.serves(wikiURL, "home", "server")
		b.serves("https://single.example.com/", "single")
	}
	allRoutes()

	b.home.powerOff()
	b.lists(b.server, "traefik-traefik-1@a", "wiki-wiki-1@a", "single@b")
	b.serves(wikiURL, "server")
	b.home.powerOnWithDocker(true)
	allRoutes()

	for _, dockerFirst := range []bool{true, false} {
		b.server.powerOff()
		if err := os.RemoveAll(filepath.Join(b.server.dir, "run", "discovery")); err != nil {
			t.Fatal(err)
		}
		if !dockerFirst { // Reboot the home machine while the server, which is the Raft leader, is off.
			b.home.powerOff()
			b.bootsHomeWithAgentFirst()
			b.home.docker(routedApp("leaderless")...)
			b.lists(b.home, "traefik-traefik-1@a", "wiki-wiki-1@b", "single@b", "leaderless@b")
		}
		b.server.powerOnWithDocker(dockerFirst)
		allRoutes()
	}
	b.serves("https://leaderless.example.com/", "leaderless")

	b.home.daemon.stop(syscall.SIGTERM)
	b.serves(wikiURL, "server")
	b.home.daemon.start(b.home)
	allRoutes()
}

// bootsHomeWithAgentFirst boots the home machine and starts its agent before dockerd. It checks that the discovery
// socket still lists the machine's containers while dockerd is down.
func (b *discoveryBed) bootsHomeWithAgentFirst() {
	if err := os.Remove(b.home.daemon.socket()); err != nil { // A real reboot clears /run, including this socket.
		b.t.Fatal(err)
	}
	b.home.powerOnWithoutDocker()
	b.home.eventually("the agent misses dockerd", func() error {
		if out, err := b.home.run("status"); !strings.Contains(out, "Docker's containers on this node may be out of date") {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
	if out, err := b.at(b.home, "ps"); !strings.Contains(out, "single") {
		b.t.Errorf("before dockerd starts, the socket lists %s: %v", out, err)
	}
	b.home.daemon.start(b.home)
}

// TestDiscoveryClients checks that Prometheus and two versions of the Docker client can read the discovery socket. The
// listed containers run under nerdctl and ctr, on a third machine behind its own NAT.
func TestDiscoveryClients(t *testing.T) {
	t.Parallel()
	b := newDiscoveryBed(t)
	m := b.in.newNode(nodeOptions{nerdctl: true}).atSite(b.in.newSite(20), 13)
	third := m
	m.startAgent()
	m.joinAt(b.server, "192.0.2.1")
	b.startTraefik()
	apps := third.project("apps", strings.NewReplacer("    expose: [80]\n", "    expose: [80]\n    volumes: ['./a-mount:/mnt']\n", "    healthcheck:", "    x-healthcheck:").Replace(labelledApps))
	if r := apps.compose("up", "-d", "vault", "raw", "side"); !strings.Contains(r.stderr, "make them public: apps-raw-1, apps-side-1, apps-vault-1.") {
		t.Errorf("up does not announce the containers: %v", r)
	}
	serveByCtr(m, "plain", map[string]string{"stellar.io/network": "public", "team": "red"})
	b.lists(b.home, "traefik-traefik-1@a", "apps-vault-1@c", "apps-raw-1@c", "apps-side-1@c", "plain@c")
	b.serves("https://side.example.com/", "side")
	if r := third.output(third.command("/", binary, "run", "-d", "--name", "exposed", "--network", "public", "--expose", "80", "-l", "traefik.enable=true",
		testx.BusyboxName, "sh", "-c", "echo exposed >/tmp/index.html; exec httpd -f -h /tmp")); r.code != 0 {
		t.Fatal(r)
	}
	b.serves("https://exposed/", "exposed") // Traefik derives the route from the container's name and exposed port.
	third.nerd("rm", "-f", "exposed")
	if out, err := b.at(b.home, "inspect", "apps-raw-1", "apps-vault-1"); err != nil || strings.Contains(out, "a-mount") || strings.Contains(out, "nerdctl/") {
		t.Errorf("inspect discloses nerdctl's own labels: %s, %v", out, err)
	}

	host := "unix://" + b.home.discoverySocket("public")
	for _, client := range [][]string{{newDockerdOf(t, newDocker).client()}, {"DOCKER_API_VERSION=1.24", b.home.daemon.client()}} {
		for _, command := range []string{"ps -f label=team=red", "network inspect public", "events --since 1 --until 0s -f label=team"} {
			r := b.home.output(b.home.command("/", "env", append(append(client, "-H", host), strings.Fields(command)...)...))
			if r.code != 0 || !strings.Contains(r.stdout, "plain") {
				t.Errorf("%v %s: %v", client, command, r)
			}
		}
	}

	config := writeConfig(t, fmt.Sprintf("scrape_configs: [{job_name: apps, docker_sd_configs: [{host: %q, filters: [{name: label, values: [team]}]}]}]", host))
	b.home.background(b.home.host, testx.Unpacked(t, "prometheus")+"/usr/bin/prometheus",
		"--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", "127.0.0.1:9090")
	target := `"instance":"` + m.await("plain", "attached").Address + `:80"`
	b.home.eventually("Prometheus has the target", func() error {
		out, err := b.home.host.Output("curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:9090/api/v1/targets")
		if !strings.Contains(out, target) || !strings.Contains(out, `label_stellar_io_node":"c"`) || !strings.Contains(out, `network_name":"public"`) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})

	for _, n := range []*node{b.server, m} {
		for name, text := range n.report("report") { // The report includes the agent's log and metrics.
			if strings.Contains(text, passwordHash) {
				t.Errorf("%s of node %s has a label", name, n.name)
			}
		}
	}
	b.attachAsksFirst(third)
	apps.compose("stop")
	b.lists(b.home, "traefik-traefik-1@a", "plain@c")
}

// attachAsksFirst checks that `endpoint attach` announces discovery. None of its commands may attach the container.
func (b *discoveryBed) attachAsksFirst(m *node) {
	serveByCtr(m, "hidden", map[string]string{"stellar.io/network": "default"})
	const attach = "stellar endpoint attach hidden "
	m.says("/", attach+"--network public --dry-run", 0, "make them public: hidden.")
	m.says("/", attach+"--network default --dry-run", 0, "no network with discovery")
	m.says("/", attach+"--dry-run", 0, "hidden (if its labels select this network)")
	m.says("/", declined(attach+"--network public"), 1, "Really show these containers")
}

// TestDiscoveryHidesStrayCopy checks that the discovery socket hides a database that was started on the wrong machine.
// That copy has its own volume, and thus different data. It must be listed only after the user accepts it with
// `stellar compose up`.
func TestDiscoveryHidesStrayCopy(t *testing.T) {
	t.Parallel()
	const file = composeServer + "name: shop\nvolumes: {data: {}}\nservices: {web: {<<: *server}, db: {<<: *server, volumes: ['data:/data']}}\n"
	b := newDiscoveryBed(t)
	b.home.project("shop", file).compose("up", "-d", "db")
	onServer := b.server.project("shop", file)
	onServer.compose("up", "-d", "--join", "web")
	b.network = "shop-default"
	b.server.cli("network", "set", b.network, "--discovery")
	onServer.plain("-f", "compose.yaml", "up", "-d", "db")
	onServer.plain("up", "-d", "--scale", "web=2", "web")
	b.lists(b.home, "shop-db-1@b", "shop-web-1@a", "shop-web-2@a")
	if out, err := b.at(b.home, "events", "--since", "1", "--until", "0s", "-f", "container=shop-db-1", "-f", "event=start"); err != nil || out != "" {
		t.Errorf("the copy was listed for a moment: %s, %v", out, err)
	}
	onServer.compose("up", "-d", "db")
	b.lists(b.home, "shop-db-1@a", "shop-db-1@b", "shop-web-1@a", "shop-web-2@a")
}
