//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestDiscoveryClients checks that Prometheus and two versions of the Docker client can read the discovery socket. The
// listed containers run under nerdctl and ctr, on a third machine behind its own NAT.
func TestDiscoveryClients(t *testing.T) {
	t.Parallel()
	b := newDiscoveryPair(t)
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
func (b *discoveryPair) attachAsksFirst(m *node) {
	serveByCtr(m, "hidden", map[string]string{"stellar.io/network": "default"})
	const attach = "stellar endpoint attach hidden "
	m.says("/", attach+"--network public --dry-run", 0, "make them public: hidden.")
	m.says("/", attach+"--network default --dry-run", 0, "no network with discovery")
	m.says("/", attach+"--dry-run", 0, "hidden (if its labels select this network)")
	m.says("/", declined(attach+"--network public"), 1, "Really show these containers")
}
