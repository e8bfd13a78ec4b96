package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const dockerProject = composeServer + `name: shop
services:
  edge: {<<: *server, environment: {WHO: edge}, networks: [front]}
  app:
    <<: *server
    environment: {WHO: app}
    networks: {front: {aliases: [api]}, back: {}}
    depends_on: {db: {condition: service_started}}
    volumes: ["${MUSL:-/dev/null}:/bin/musl:ro"]
    healthcheck: {test: [CMD, test, "!", -e, /tmp/sick], interval: 1s, retries: 1}
  db:
    <<: *server
    environment: {WHO: db}
    networks: {back: {ipv4_address: 192.168.77.5}}
    volumes: ["data:/data"]
networks:
  front: {}
  back: {internal: true, ipam: {config: [{subnet: 192.168.77.0/24}]}}
volumes: {data: {}}
`

// TestComposeWithDocker: a project's services get their networks and names, and `down` removes the networks.
func TestComposeWithDocker(t *testing.T) {
	t.Parallel()
	b := newLab(t).newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	b.initCluster()
	d := b.project("shop", composeServer+"services: {web: {<<: *server, depends_on: [db]}, db: {<<: *server, environment: {WHO: db}}}")
	if r := d.compose("up", "-d"); strings.Contains(r.stderr, "warning:") {
		t.Errorf("up: %v", r)
	}
	b.gets("shop-web-1", map[string]string{"db": "db", "db.shop-default.stellar.internal": "db"})
	d.downOfDeletedService()
	d.compose("down")
	if len(b.projectNetworks("shop")) > 0 {
		t.Errorf("down leaves the networks %v", b.projectNetworks("shop"))
	}
}

// downOfDeletedService deletes the service db from the file. `down db` must still take it off the machine.
func (d *composeDir) downOfDeletedService() {
	d.write("compose.yaml", composeServer+"services: {web: {<<: *server}}")
	d.compose("up", "-d", "--remove-orphans")
	wantOutput(d.t, d.try("down", "db"), 0, "This machine no longer has db.")
}

// TestDockerProject moves a running project of Docker behind a NAT to Stellar, and adds a service
// with nerdctl on the server. Each step builds on the earlier ones.
func TestDockerProject(t *testing.T) {
	t.Parallel()
	need.Programs(t, "musl-gcc")
	in := newLab(t)
	server := in.newNode(nodeOptions{nerdctl: true}).atPublic(1)
	labelled := testx.MustBusybox(t).WithLabels("labelled", map[string]string{"stellar.io/hostname": "db"})
	home := in.newNode(nodeOptions{docker: debianDocker, images: []testx.Image{labelled}}).atSite(in.newSite(10), 12)
	server.startAgent()
	if out := server.cli("cluster", "init", "--network", "auto"); !strings.Contains(out, "10.64.0.0/12") {
		t.Errorf("init --network auto:\n%s", out)
	}
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	atServer, atHome := server.project("a", dockerProject), home.project("b", dockerProject)
	musl := filepath.Join(t.TempDir(), "musl")
	if out, err := exec.Command("musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	atHome.write(".env", "MUSL="+musl+"\n")

	atHome.plain("up", "-d", "db")
	home.docker("exec", "shop-db-1", "sh", "-c", "echo kept >/data/row")
	withNerdctl := atHome.composeCommand("up", "-d", "--wait", "app")
	withNerdctl.Env = append(withNerdctl.Env, home.daemon.env()[0]+":"+filepath.Dir(atServer.nerdctl))
	if r := atHome.output(withNerdctl); r.code != 0 || !strings.Contains(r.stderr, "Using Docker") || strings.Contains(r.stderr, "warning:") {
		t.Fatalf("up beside nerdctl: %v", r)
	}
	if got := home.docker("exec", "shop-db-1", "cat", "/data/row"); got != "kept" {
		t.Errorf("the volume has %q", got)
	}
	atServer.compose("up", "-d", "--join", "edge")
	atServer.gets("shop-edge-1", map[string]string{"app": "app", "api": "app", "shop-app-1": "app"})
	atHome.gets("shop-app-1", map[string]string{"edge": "edge", "db": "db", "192.168.77.5": "db"})
	edge := atServer.endpointsOf("shop-edge-1")[0].Address.String()
	if out := home.docker("exec", "shop-app-1", "sh", "-c", "nslookup -type=a edge 127.0.0.11; musl edge="+edge+" | head -n 3"); !strings.Contains(out, edge) || strings.Contains(out, "wrong") {
		t.Errorf("edge at 127.0.0.11 and with musl:\n%s", out)
	}
	atServer.silent("shop-edge-1", "db", atHome.endpointsOf("shop-db-1")[0].Address.String())
	atHome.silent("shop-db-1", "edge", edge, "192.0.2.254")

	dockerHealthChooses(home, atServer)

	dockerGuests(home, server)
	dockerOverride(home, atHome, atServer)
	dockerLabels(home)

	atHome.compose("down")
	if err := sameNames(home.projectNetworks("shop"), "shop-back", "shop-front"); err != nil {
		t.Errorf("the networks of a project that still runs on the server: %v", err)
	}
	withDB := atServer.project("notes", composeServer+"services: {web: {<<: *server}, db: {<<: *server}}")
	withDB.compose("up", "-d")
	withDB.downOfDeletedService()
}

// silent checks that a container gets no answer to a ping of any of the hosts.
func (b *node) silent(container string, hosts ...string) {
	b.t.Helper()
	script := fmt.Sprintf("for host in %s; do timeout 1 ping -c1 $host >/dev/null 2>&1 && echo $host & done; wait; echo done", strings.Join(hosts, " "))
	if out, err := b.shell(container, script); err != nil || strings.TrimSpace(out) != "done" {
		b.t.Errorf("%s reaches %s%v", container, out, err)
	}
}

// dockerGuests: Docker masquerades its own containers, which must not get the node's access to other nodes.
func dockerGuests(home *node, server *node) {
	server.cli("network", "create", "vault", "--internal")
	open, closed := server.serve("open").Address, server.start("closed", "network", "vault").Address
	server.eventually("the home machine reaches the internal network", func() error {
		_, err := home.host.Output("ping", "-c", "1", "-W", "1", closed)
		return err
	})
	home.docker("run", "-d", "--name", "guest", testx.BusyboxName, "sleep", "1000")
	if out := home.docker("exec", "guest", "sh", "-ec", `ping -c1 -W1 $0 >/dev/null || echo dropped`, open); out != "dropped" {
		home.t.Errorf("a container of Docker alone reaches the default network of a new cluster: %s", out)
	}
	server.cli("network", "set", "default", "--allow-from", "private")
	server.followed("default")
	if out := home.docker("exec", "guest", "sh", "-ec", `ping -c1 -W10 $0 >/dev/null; ping -c1 -W1 $1 >/dev/null || echo dropped`, open, closed); out != "dropped" {
		home.t.Errorf("a container of Docker alone reaches the internal network: %s", out)
	}
	home.silent("shop-app-1", closed)
	home.docker("rm", "-f", "guest")
	server.cli("network", "set", "default", "--allow-from", "none")
}

// dockerOverride checks that a plain `docker compose up` keeps a service in its connected network, with or without the
// saved override. It also checks that `stellar check` notices the missing override.
func dockerOverride(home *node, atHome, atServer *composeDir) {
	t := home.t
	if out := home.checkOutput(); strings.Contains(out, "compose-override") {
		t.Errorf("check before the plain up:\n%s", out)
	}
	if err := os.Remove(filepath.Join(atHome.path, "compose.override.yaml")); err != nil {
		t.Fatal(err)
	}
	started := home.startTimes()
	atHome.plain("up", "-d", "app")
	if home.startTimes() != started || len(home.endpointsOf("shop-app-1")) != 2 {
		t.Errorf("a plain up has recreated or detached app, which has %+v", home.endpointsOf("shop-app-1"))
	}
	if out := atHome.with(nil, binary, "check", "-o", "json").stdout; !strings.Contains(out, "of project shop is missing") || strings.Contains(out, "not connected to Stellar") {
		t.Errorf("check after the plain up:\n%s", out)
	}
	atHome.compose("override", "app")
	if _, err := os.Stat(filepath.Join(atHome.path, "compose.override.yaml")); err != nil {
		t.Fatal(err)
	}
	atHome.plain("up", "-d", "app")
	atServer.gets("shop-edge-1", map[string]string{"app": "app"})
	before := home.docker("ps", "-q")
	atHome.compose("up", "-d", "app")
	if home.docker("ps", "-q") != before {
		t.Error("`stellar compose up` has recreated what the saved override had started")
	}
}

// dockerLabels: the user's labels count, the image's do not, and `endpoint attach` outlasts a restart.
func dockerLabels(home *node) {
	serve := []string{"sh", "-c", "echo $0 >/tmp/index.html; exec httpd -f -h /tmp"}
	home.docker(append(append([]string{"run", "-d", "--name", "one", "-l", "stellar.io/network=true", "labelled"}, serve...), "one")...)
	id := home.docker(append(append([]string{"run", "-d", "--name", "two", testx.BusyboxName}, serve...), "two")...)
	home.eventually("two is attached by hand", func() error { _, err := home.run("endpoint", "attach", "two"); return err })
	home.docker("restart", "-t", "0", "two")
	home.await("moby/"+id, "attached")
	home.gets("two", map[string]string{"one": "one"})
	home.silent("two", "db")
	r := home.output(home.command("/", binary, "run", "--rm", testx.BusyboxName, "wget", "-qO-", "http://two/"))
	if r.code != 0 || r.stdout != "two\n" {
		home.t.Errorf("stellar run: %v", r)
	}
}

// dockerHealthChooses: an unhealthy or paused app gives way to a healthy replica, and keeps its name without one.
func dockerHealthChooses(home *node, atServer *composeDir) {
	lookUp := func(name string) string { return "nslookup -type=a " + name + ". | awk '/^Name/ {getline; print $2}'" }
	leadsTo := func(containers ...string) {
		atServer.t.Helper()
		atServer.eventually(fmt.Sprint("api leads to ", containers), func() error {
			var want []string
			for _, container := range containers {
				out, _ := atServer.shell("shop-edge-1", lookUp(container)) // the text is compared
				want = append(want, strings.TrimSpace(out))
			}
			out, err := atServer.shell("shop-edge-1", lookUp("api"))
			return errors.Join(err, sameNames(slices.Sorted(strings.FieldsSeq(out)), slices.Sorted(slices.Values(want))...))
		})
	}
	spare := home.project("shop", composeServer+`
services: {api: {<<: *server, container_name: spare, environment: {WHO: spare}}}
networks: {default: {name: shop_front, external: true}}
`)
	home.docker("compose", "--project-directory", spare.path, "up", "-d")
	atServer.gets("shop-edge-1", map[string]string{"spare": "spare"})
	leadsTo("shop-app-1", "spare")
	home.docker("exec", "shop-app-1", "touch", "/tmp/sick")
	leadsTo("spare")
	atServer.gets("shop-edge-1", map[string]string{"app": "app"})
	home.docker("pause", "spare")
	leadsTo("shop-app-1", "spare")
	home.docker("exec", "shop-app-1", "rm", "/tmp/sick")
	leadsTo("shop-app-1")
	home.docker("unpause", "spare")
	leadsTo("shop-app-1", "spare")

	// The check fails from the unpause on, for which Docker sends no event. The fault is made from outside, because a
	// paused container runs no command.
	sick := fmt.Sprintf("/proc/%d/root/tmp/sick", home.nerdctlPID("shop-app-1"))
	home.docker("pause", "shop-app-1")
	leadsTo("spare")
	if err := os.WriteFile(sick, nil, 0o644); err != nil {
		home.t.Fatal(err)
	}
	home.docker("unpause", "shop-app-1")
	home.docker("pause", "spare")
	leadsTo("shop-app-1", "spare")
	home.docker("unpause", "spare")
	leadsTo("spare")
	home.docker("exec", "shop-app-1", "rm", "/tmp/sick")
	leadsTo("shop-app-1", "spare")
	home.docker("rm", "-f", "spare")
}
