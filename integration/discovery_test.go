package integration

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// passwordHash is the SHA-1 of "password". It stands for a secret in a label.
const passwordHash = "W6ph5Mm5Pz8GgiULbPgzG37mj9g="

var labelledApps = composeServer + strings.ReplaceAll(`name: apps
networks: {public: {external: true}}
services:
  vault:
    <<: *server
    environment: {WHO: vault, TOKEN: in-the-environment}
    networks: [default, public]
    expose: [80, 90/udp]
    healthcheck: {test: [CMD, sh, -c, "! test -e /tmp/sick"], interval: 1s, retries: 1}
    labels:
      traefik.enable: "true"
      traefik.http.routers.vault.rule: Host('vault.example.com')
      traefik.http.routers.vault.middlewares: login
      traefik.http.middlewares.login.basicauth.users: "me:{SHA}`+passwordHash+`"
  raw:
    <<: *server
    environment: {WHO: raw}
    networks: [public]
    expose: [80]
    labels:
      traefik.enable: "true"
      traefik.tcp.routers.raw.rule: HostSNI('*')
      traefik.tcp.routers.raw.entrypoints: raw
  side:
    <<: *server
    command: [sh, -c, "echo side >/tmp/index.html; exec httpd -f -p 81 -h /tmp"]
    network_mode: service:raw
    labels:
      traefik.enable: "true"
      traefik.http.routers.side.rule: Host('side.example.com')
      traefik.http.services.side.loadbalancer.server.port: "81"
  job: {<<: *server, command: [sh, -c, "exit 3"], networks: [public]}
  private: {<<: *server, labels: {traefik.enable: "true"}}
`, "'", "`")

const (
	wikiURL  = "https://wiki.example.com/"
	vaultURL = "https://me:password@vault.example.com/"
	noRoute  = "404 Not Found"
)

// TestDiscoveryWithTraefik runs examples/traefik on a public server with ufw enabled. It checks that Traefik routes
// requests to labelled containers on a machine behind a NAT.
func TestDiscoveryWithTraefik(t *testing.T) {
	t.Parallel()
	b := newDiscoveryPair(t)
	b.server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	if mount := filepath.Dir(b.server.discoverySocket("public")) + ":/run/discovery:ro"; !strings.Contains(b.created.stderr, mount) {
		t.Errorf("network create does not print the mount %s: %v", mount, b.created)
	}
	b.startTraefik()
	b.home.project("apps", labelledApps).plain("up", "-d")
	atHome := b.startWiki(b.home, "v1")

	b.serves("http://wiki.example.com/", "v1")
	b.serves("https://vault.example.com/", "401 Unauthorized")
	b.serves(vaultURL, "vault")
	b.serves("http://example.com:7000/", "raw")
	b.serves("https://side.example.com/", "side")
	b.lists(b.home, "traefik-traefik-1@a", "apps-vault-1@b", "apps-raw-1@b", "apps-side-1@b", "wiki-wiki-1@b")
	b.comparesWithDockerd()

	b.underLoad(map[string]string{vaultURL: "vault"}, func() {
		atHome.write(".env", "WHO=v2\n")
		atHome.plain("up", "-d")
		b.serves(wikiURL, "v2")
		onServer := b.startWiki(b.server, "moved")
		b.serves(wikiURL, "moved", "v2")
		atHome.plain("down")
		b.serves(wikiURL, "moved")
		b.underLoad(map[string]string{wikiURL: "moved"}, b.restartAgents)
		onServer.plain("down")
		b.serves(wikiURL, noRoute)
	})
	b.home.docker("exec", "apps-vault-1", "sh", "-c", ": >/tmp/sick")
	b.serves(vaultURL, noRoute)
	b.leavesOutLargeLabels()
	b.switchesOffAndOn()
}

// startWiki starts the wiki project of examples/traefik on m. The wiki answers HTTP requests with the given text.
func (b *discoveryPair) startWiki(m *node, text string) *composeDir {
	file := strings.Replace(traefikExample(b.t, "wiki/compose.yaml"), "image: docker.io/library/nginx:alpine", "<<: *server\n    environment: [WHO]", 1)
	wiki := m.project("wiki", composeServer+file)
	wiki.write(".env", "WHO="+text+"\n")
	wiki.plain("up", "-d")
	return wiki
}

// restartAgents stops both agents, and starts them again one at a time, the server first. After each start, Traefik
// must route requests to a new container. This proves that Traefik has reread the container list.
func (b *discoveryPair) restartAgents() {
	_ = b.home.stopAgent(syscall.SIGKILL) // The error only reports that the agent was killed.
	if err := b.server.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	for _, m := range []*node{b.server, b.home} {
		m.startAgent()
		m.awaitReady()
		name := "after-" + m.name
		m.docker(routedApp(name)...)
		b.serves("https://"+name+".example.com/", name)
	}
}

func (b *discoveryPair) leavesOutLargeLabels() {
	b.home.docker("create", "--name", "bulky", "--network", "public", "-l", "note="+strings.Repeat(passwordHash, 3000), testx.BusyboxName, "true")
	b.server.eventually("check names the container", func() error {
		if out := b.server.checkOutput(); !strings.Contains(out, "node b leaves out bulky") || strings.Contains(out, passwordHash) {
			return errors.New(out)
		}
		return nil
	})
	if out, err := b.at(b.server, "container", "inspect", "bulky"); err == nil {
		b.t.Errorf("the container is listed: %.200s", out)
	}
}

// switchesOffAndOn checks that disabling discovery deletes the sockets and the saved reports. It then enables discovery
// again, and checks that Traefik finds the new socket without a restart.
func (b *discoveryPair) switchesOffAndOn() {
	b.server.cli("network", "set", "public", "--discovery=false")
	for _, n := range []*node{b.server, b.home} {
		for _, path := range []string{n.discoverySocket("public"), filepath.Join(n.dir, "data", "discovery.json")} {
			n.eventually(path+" is deleted", func() error {
				if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
					return errors.New("it exists")
				}
				return nil
			})
		}
	}
	b.home.docker("rm", "-f", "after-b")
	r := b.server.output(b.server.command("/", binary, "network", "set", "public", "--discovery"))
	b.t.Log(r)
	if !strings.Contains(r.stderr, "apps-raw-1 on b (running)") {
		b.t.Error("network set does not list the containers")
	}
	b.serves("https://after-b.example.com/", noRoute)
	b.serves("https://side.example.com/", "side")
}
