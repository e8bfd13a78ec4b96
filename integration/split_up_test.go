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

	"stellar.io/stellar/internal/testx/need"
)

// declines runs `stellar compose` on a terminal, and answers "n" to its confirmation prompt.
func (d *composeDir) declines(args string) composeResult {
	return d.typed("echo n | script -qec 'stellar compose " + args + "' /dev/null")
}

// hasContainers checks that exactly the given services of the project have containers on this machine. The argument
// lists the service names in sorted order, separated by spaces.
func (d *composeDir) hasContainers(services string) {
	d.t.Helper()
	r := d.typed(fmt.Sprintf("%s ps -a --format '{{.Names}}' | sed -n 's/^%s-//p' | sed 's/-1$//' | sort | xargs", d.engineClient(), filepath.Base(d.path)))
	if strings.TrimSpace(r.stdout) != services {
		d.t.Errorf("%s should have containers of %q: %v", d.name, services, r)
	}
}

// followsFix checks that `stellar check` reports the finding, and runs the suggested fix from outside the project's
// directory.
func (d *composeDir) followsFix(finding string) {
	d.t.Helper()
	r := d.typed("cd /; stellar check")
	_, rest, found := strings.Cut(r.stdout, finding)
	if !found || r.code != 5 {
		d.t.Fatalf("check does not report %q: %v", finding, r)
	}
	wantOutput(d.t, d.typed("cd /; "+strings.TrimPrefix(strings.Split(rest, "\n")[1], "  fix: ")), 0)
}

// TestSplitUp checks what `stellar compose` and `stellar check` do for projects on two machines with Docker. The cases share
// the cluster, each with a compose project of its own.
func TestSplitUp(t *testing.T) {
	t.Parallel()
	need.Programs(t, "git", "script")
	b := newMachinePair(t, nodeOptions{docker: debianDocker})
	server, home := b.externalNetworkElsewhere()
	b.overrideIsRepaired(server, home)
	b.networkEdit()
	b.plainHalf()
	b.fixedAddress()
	b.failedMigration()
	b.sharedVolumeAndPulls()
	b.profiles()
	b.strayCopy(server, home)
}

const proxiedFile = `networks: {proxy: {external: true}}
volumes: {data: {}, logs: {}}
services:
  app: {<<: *server, networks: [default, proxy], depends_on: [db]}
  db: {<<: *server, environment: {WHO: db}, volumes: ["data:/data"]}
  files: {<<: *server, environment: {WHO: files}, volumes: ["logs:/data"]}
`

func (b *machinePair) externalNetworkElsewhere() (server, home *composeDir) {
	server, home = b.project("shop", proxiedFile)
	home.compose("up", "-d", "db")
	wantOutput(b.t, server.typed("docker network create proxy; git init; git add .; stellar compose up -d --join app files"), 0, ".git/info/exclude")
	wantOutput(b.t, server.typed("git clean -fd; stellar compose down; docker compose up -d"), 0, "The networks stay")
	server.hasContainers("app files")
	server.gets("shop-app-1", map[string]string{"db": "db"})
	return server, home
}

func (b *machinePair) overrideIsRepaired(server, home *composeDir) {
	wantOutput(b.t, server.typed("git clean -fdx"), 0)
	server.followsFix("of project shop is missing")
	wantOutput(b.t, server.typed("test -e compose.override.yaml; cp "+home.path+"/compose.override.yaml ."), 0)
	server.followsFix("it disables app")
	server.plain("up", "-d")

	server.write("compose.override.yaml", "services: {db: {hostname: own}}")
	server.write(".env", "COMPOSE_FILE=compose.yaml:compose.override.yaml:local.yaml\n")
	wantOutput(b.t, server.typed("stellar compose override -o local.yaml; rm local.yaml; stellar compose up -d; docker compose up -d"), 0)
	server.hasContainers("app files")

	// Plain `docker compose up` must create the service "jobs" (v1) and later update it (v2). Running
	// `stellar compose up` in between must not prevent the update.
	for _, version := range []string{"v1", "v2"} {
		home.write("compose.yaml", composeServer+proxiedFile+"  jobs: {<<: *server, environment: {WHO: "+version+"}}")
		home.plain("up", "-d")
		server.gets("shop-app-1", map[string]string{"jobs": version})
		home.compose("up", "-d")
	}
}

func (b *machinePair) networkEdit() {
	const file = composeServer + "services: {app: {<<: *server}}\nnetworks:\n  default: "
	d := b.server.project("edit", file+"{}")
	d.compose("up", "-d")
	d.write("compose.yaml", file+"{internal: true}")
	wantOutput(b.t, d.typed("docker compose down; docker compose up -d"), 0)
	d.followsFix("edit_default no longer matches")
	wantOutput(b.t, d.typed("docker network inspect -f {{.Internal}} edit_default"), 0, "true")

	d.write("compose.yaml", file+`{internal: true, driver_opts: {com.docker.network.driver.mtu: "${MTU:-1300}"}}`)
	r := d.typed("MTU=1280 stellar compose up -d; stellar check --all-nodes -o wide || true")
	wantOutput(b.t, r, 0, "network default depends on variables", "not checked: the compose files on "+b.home.name)
	if strings.Contains(r.stdout, "no longer matches") || strings.Contains(r.stdout, "compose-override") {
		b.t.Errorf("check has a false finding: %v", r)
	}
	wantOutput(b.t, d.typed("stellar compose override; stellar compose down; docker compose up -d; docker compose down"), 0)
	wantOutput(b.t, d.typed("rm compose*.yaml; stellar service forget edit; stellar service ls edit"), 0, "no node reports a project")
}

func (b *machinePair) plainHalf() {
	server, home := b.project("plain", "services: {app: {<<: *server, depends_on: [db]}, db: {<<: *server, environment: {WHO: db}}}")
	home.plain("up", "-d")
	wantOutput(b.t, server.declines("up -d --join app"), 1, "If another machine runs it on plain Docker", "nothing was changed")
	home.compose("down", "app")
	const remedy = "stellar compose up -d --join db"
	wantOutput(b.t, server.try("up", "-d", "--join", "app"), 0, home.name+" runs db on plain Docker", remedy)
	server.eventually("check names the half on plain Docker", func() error {
		if out := server.checkOutput(); !strings.Contains(out, "db of project plain runs on "+home.name+" without Stellar's networks") {
			return errors.New(out)
		}
		return nil
	})
	wantOutput(b.t, home.typed(remedy), 0)
	server.hasContainers("app")
	server.gets("plain-app-1", map[string]string{"db": "db"})
}

func (b *machinePair) fixedAddress() {
	server, home := b.project("fixed", `services: {app: {<<: *server}, db: {<<: *server, networks: {default: {ipv4_address: 172.30.0.3}}}}
networks: {default: {ipam: {config: [{subnet: 172.30.0.0/24}]}}}`)
	home.compose("create", "db")
	wantOutput(b.t, server.declines("up -d --join app"), 1, "db on "+home.name+" has the fixed address 172.30.0.3")
}

// failedMigration checks that the app on the server starts only after its migration on the home machine has succeeded.
// The migration in turn depends on a database on the server. The test ends the migration by writing an exit code to the
// file exit/code.
func (b *machinePair) failedMigration() {
	server, home := b.project("chain", `services:
  app: {<<: *server, depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {<<: *server, depends_on: [db], volumes: ["./exit:/exit:ro"], command: [sh, -c, "until [ -s /exit/code ]; do sleep 0.1; done; exit $$(cat /exit/code)"]}
  db: {<<: *server}`)
	upWhileMigrating := func(exitCode string) composeResult {
		home.write("exit/code", "")
		home.compose("up", "-d", "--no-deps", "migrate")
		return server.typed(`: >log; stellar compose --yes up -d --join app db 2>log &
until grep -q 'has not completed yet' log || ! kill -0 $!; do sleep 0.1; done
echo ` + exitCode + " >" + home.path + "/exit/code; trap 'cat log' EXIT; wait $!")
	}
	wantOutput(b.t, upWhileMigrating("3"), 1, "Waiting to start app", "migrate on "+home.name+" has exited with code 3")
	server.hasContainers("db")
	wantOutput(b.t, upWhileMigrating("0"), 0, "Waiting to start app")
	server.hasContainers("app db")
}

func (b *machinePair) sharedVolumeAndPulls() {
	const file = `volumes: {www: {}}
services:
  web: {<<: *server, volumes: ["www:/www:ro"], depends_on: [php]}
  php: {<<: *server, volumes: ["www:/www"]}
`
	server, home := b.project("site", file+"  cron: {<<: *server}")
	home.compose("up", "-d", "php", "cron")
	hazard := "web on this machine and php on " + home.name + " share the volume www"
	wantOutput(b.t, server.declines("up -d --join web"), 1, hazard)
	server.hasContainers("")
	wantOutput(b.t, server.try("up", "-d", "--join", "web"), 0, hazard)
	wantOutput(b.t, server.declines("up -d"), 0, hazard) // The user has accepted this warning, so no prompt appears.
	wantOutput(b.t, server.typed("stellar check"), 5, "compose-split", hazard)

	for _, d := range []*composeDir{server, home} {
		d.write("compose.yaml", composeServer+strings.ReplaceAll(file, "php", "fpm"))
	}
	for range 2 {
		wantOutput(b.t, server.try("up", "-d", "web"), 0, "fpm looks like the new name of php, whose data is on "+home.name)
	}
	server.hasContainers("web")
	wantOutput(b.t, home.try("down", "cron"), 0, "no longer has cron")
	wantOutput(b.t, home.try("up", "-d", "--remove-orphans"), 0, "no longer has php")
	home.hasContainers("fpm")
}

// profiles tests the switch between two ways of choosing the services that a machine runs. The project starts with
// service names on the command line, and then uses compose profiles.
func (b *machinePair) profiles() {
	server, home := b.project("prof", "services: {app: {<<: *server}, db: {<<: *server}}")
	server.compose("up", "-d", "app")
	for profile, d := range map[string]*composeDir{"server": server, "home": home} {
		d.write(".env", "COMPOSE_PROFILES="+profile+"\n")
		d.write("compose.yaml", composeServer+`services:
  app: {<<: *server, profiles: [server], depends_on: {migrate: {condition: service_completed_successfully, required: false}}}
  web: {<<: *server, profiles: [server]}
  db: {<<: *server, profiles: [home], volumes: [/data]}
  migrate: {<<: *server, profiles: [home], command: [sh, -c, "sleep 1; exit 1"]}`)
	}
	home.compose("up", "-d", "--join")
	wantOutput(b.t, server.try("up", "-d", "app"), 1, "has exited with code 1")
	server.compose("up", "-d", "--no-deps")
	for _, env := range []string{"", "COMPOSE_PROFILES=home\n"} {
		server.write(".env", env)
		wantOutput(b.t, server.try("up", "-d"), 2, "COMPOSE_PROFILES=server")
	}
	server.write(".env", "COMPOSE_PROFILES=server\n")
	wantOutput(b.t, server.typed("stellar compose up -d db; stellar compose down db"), 0, "keeps its data on "+home.name)
	for services, d := range map[string]*composeDir{"app web": server, "db migrate": home} {
		d.hasContainers(services)
		if _, err := os.Stat(filepath.Join(d.path, "compose.override.yaml")); !errors.Is(err, os.ErrNotExist) {
			b.t.Errorf("%s has an override: %v", d.name, err)
		}
	}
}

// strayCopy starts the server's service "files" on the wrong machine. It checks both ways to resolve this mistake:
//   - `stellar compose down` removes the copy.
//   - `stellar compose up` makes the copy reachable for clients, even while the server's agent is stopped.
func (b *machinePair) strayCopy(server, home *composeDir) {
	home.plain("up", "-d", "files")
	home.compose("down", "files")
	home.hasContainers("db jobs")
	home.plain("up", "-d", "files")
	server.plain("stop", "files")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	home.compose("up", "-d", "files")
	home.gets("shop-db-1", map[string]string{"files": "files"})
}
