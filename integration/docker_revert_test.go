//go:build release

package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestDockerRevertObstacles checks that `stellar docker revert` survives a power failure. It then runs the command against
// containers that cannot be restarted.
func TestDockerRevertObstacles(t *testing.T) {
	t.Parallel()
	b := newProxiedDocker(t)
	project := b.newKilledProject(`"no"`)
	project.compose("up", "-d")
	b.powerFailsDuringRevert()
	b.awaitConversion(false)

	b.project("licensed", composeServer+`services: {app: {<<: *server, networks: {default: {mac_address: "02:11:22:33:44:55"}}}}`).compose("up", "-d")
	broken := b.project("broken", composeServer+`services: {app: {<<: *server, volumes: [{type: bind, source: ./file, target: /file}]}}`)
	broken.write("file", "")
	broken.compose("up", "-d")
	if err := os.Remove(filepath.Join(broken.path, "file")); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, project.with(nil, binary, "docker", "revert"), 7,
		"licensed_default keeps Stellar's addresses, because the container licensed-app-1 has a fixed MAC address", "`docker start broken-app-1`")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.startAgent()
	b.eventually("check names the stopped container", func() error {
		if out := b.checkOutput(); !strings.Contains(out, "docker start broken-app-1") {
			return errors.New(out)
		}
		return nil
	})
	broken.write("file", "")
	b.docker("start", "broken-app-1")
	b.docker("rm", "--force", "licensed-app-1", "broken-app-1")
	b.docker("network", "prune", "--force")
	// Check that shop-db-1 can still start after the prune. The container refers to its network by an outdated ID. That
	// ID resolves only because the agent has created a placeholder network with the ID as its name.
	b.docker("restart", "shop-db-1")
	project.plain("up", "-d", "--force-recreate")
	b.revert()
	b.awaitConversion(false)
	if left := b.docker("network", "ls", "--quiet", "--filter", "label=stellar.io/placeholder-for"); left != "" {
		t.Errorf("unused placeholders remain: %s", left)
	}
}

// powerFailsDuringRevert runs `stellar docker revert`. As soon as the agent has stopped a container, it cuts the machine's
// power. It then boots the machine again.
func (b *proxiedDocker) powerFailsDuringRevert() {
	release, ended := make(chan struct{}), make(chan composeResult, 1)
	held, cmd := b.proxy.holdAt(2, true, release), b.command("/", binary, "docker", "revert", "--yes")
	go func() { ended <- b.output(cmd) }()
	select {
	case r := <-ended:
		b.t.Fatalf("revert has ended without a change: %v", r)
	case <-held:
	}
	if out := b.checkOutput(); !strings.Contains(out, "changing the addresses of Docker's networks (shared_net)") {
		b.t.Errorf("check does not report the conversion:\n%s", out)
	}
	b.powerOff()
	close(release)
	<-ended
	b.powerOnWithDocker(false)
}

// TestDockerRevertOneMachine reverts one machine of a split project. It checks the warnings of `stellar docker revert`
// without a leader and the finding of `stellar check`. It then reconnects the service as the finding suggests. Finally
// the machine leaves the cluster, as in docs/installation.md.
func TestDockerRevertOneMachine(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	const file = composeServer + "services: {web: {<<: *server}, app: {<<: *server, environment: {WHO: app}}}\n"
	atServer, atHome := p.server.project("shop", file), p.home.project("shop", file)
	atServer.compose("up", "-d", "web")
	atHome.compose("up", "-d", "--join", "app")
	p.server.cli("network", "set", "shop-default", "--discovery")
	p.home.docker("create", "--name", "proxy", "--volume", p.home.dir+"/run/discovery:/discovery:ro", testx.BusyboxName, "true")

	const warning = "the container proxy mounts the discovery socket"
	if err := p.server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, atHome.with(nil, binary, "docker", "revert", "--dry-run"), 0, warning)
	// An agent that starts without a leader lists no networks, so the command reads the run directory.
	if err := p.home.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.home.startAgent()
	wantOutput(t, p.home.revert(), 0, warning)
	p.server.startAgent()
	p.server.awaitReady()
	p.home.awaitReady()

	out := atHome.with(nil, binary, "check", "-o", "json").stdout
	if strings.Count(out, "compose-override") != 1 || strings.Contains(out, "no longer matches") {
		t.Errorf("want one finding about the project:\n%s", out)
	}
	atHome.followsFix("Docker's network shop_default is not connected to Stellar, so other machines do not reach it; this affects 1 container: shop-app-1")
	p.server.gets("shop-web-1", map[string]string{"app": "app"})

	wantOutput(t, p.home.revert(), 0)
	p.home.cli("cluster", "leave", "--yes")
	if out := atServer.with(nil, binary, "check", "-o", "json").stdout; !strings.Contains(out, `"items": []`) {
		t.Errorf("the server's check has findings after the home machine has left:\n%s", out)
	}
	out = atHome.with(nil, binary, "check", "-o", "json").stdout
	if !strings.Contains(out, "removed") || strings.Contains(out, "stellar compose up") || strings.Contains(out, "docker connect") {
		t.Errorf("the home machine's check must report the removal, and must not suggest reconnecting the project:\n%s", out)
	}
	// A moment after it has left, the node has no leader any more, and each list says so.
	const leaderless = "warning: no leader answers, so this result may be out of date\n"
	p.home.eventually("`service ls` has only the home machine's service, and no other warning", func() error {
		list := atHome.with(nil, binary, "service", "ls")
		if !strings.Contains(list.stdout, "app") || strings.Contains(list.stdout, "web") || list.stderr != leaderless {
			return errors.New(list.String())
		}
		return nil
	})
}

// TestRevertAfterReset reverts a project on a machine whose agent has lost its state. An internal network must stay internal.
func TestRevertAfterReset(t *testing.T) {
	t.Parallel()
	b := newLab(t).newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	b.initCluster()
	b.project("shop", vaultProject).compose("up", "-d")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.killDNS()
	b.host.Run(t, binary, append([]string{"agent", "reset", "--yes", "--data-dir", b.dir + "/data", "--run-dir", b.dir + "/run"}, b.flags...)...)
	b.startAgent()
	b.revert()
	if b.isManaged("shop_back") || b.docker("network", "inspect", "--format", "{{.Internal}}", "shop_back") != "true" {
		t.Error("shop_back is not a plain internal network")
	}
	b.prints("shop-app-1", "wget -qO- http://db/", "db")
}

const vaultProject = composeServer + `name: shop
services:
  web: {<<: *server, environment: {WHO: web}, networks: [front], restart: always}
  app: {<<: *server, environment: {WHO: app}, networks: [front, back], restart: always}
  db: {<<: *server, environment: {WHO: db}, networks: [back], volumes: ["data:/data"], restart: always}
networks: {front: {}, back: {internal: true}}
volumes: {data: {}}
`
