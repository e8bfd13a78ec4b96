//go:build release

package integration

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const repositoryHead = `name: shop
volumes: {data: {}}
x-debian: &debian {image: debian, pull_policy: never, entrypoint: [/bin/debian, /bin/sh, -ec], command: [exec sleep 1d], stop_signal: SIGKILL, volumes: ["/usr:/usr:ro"]}
x-postgres: &postgres
  <<: *debian
  restart: unless-stopped
  volumes: ["/usr:/usr:ro", "data:/data"]
  networks: {default: {aliases: [postgres]}}
  healthcheck: {test: [CMD, /bin/debian, pg_isready, -h, 127.0.0.1], interval: 1h, start_period: 1h, start_interval: 1s}
  command:
    - |
      chown postgres /data; as="/usr/bin/setpriv --reuid postgres --regid postgres --clear-groups"
      [ -e /data/PG_VERSION ] || $$as initdb --no-sync --no-locale -D /data
      echo 'host all all all trust' >/data/pg_hba.conf; rm -f /data/postmaster.pid
      exec $$as postgres -D /data -h '*' -k /data -c fsync=off -c shared_buffers=8MB
services:
`

// splitRepository is a git repository with a compose project that is deployed on two machines. The app runs on the
// server. PostgreSQL and a migration job run on the home machine, behind a NAT.
type splitRepository struct {
	t            *testing.T
	origin       string
	server, home *composeDir

	// The next commit's compose file is generated from these fields:
	//   - database: the name of the database service.
	//   - worker: the name of the worker service, or "" to omit that service.
	//   - migration: an SQL statement.
	database, worker, migration string
	release                     int // the value of $RELEASE in the app and the worker
}

// TestSplitRepository deploys and updates a project on two machines from git. After each step, the app must either
// reach the real database or get an error. It must never reach an empty copy of the database.
func TestSplitRepository(t *testing.T) {
	t.Parallel()
	r := newSplitRepository(t)
	r.deploy()
	r.addRenameAndDeleteWorker()
	r.failMigration()
	r.cleanAndLoseHome()
	r.renameDatabase()
	r.server.findsExactly("--all-nodes")
}

func newSplitRepository(t *testing.T) *splitRepository {
	need.Programs(t, "git")
	server, home, _ := newLab(t).startServerAndHome(nodeOptions{docker: debianDocker, images: []testx.Image{debianPrograms(t)}})
	r := &splitRepository{
		t: t, origin: t.TempDir(), server: server.project("shop", ""), home: home.project("shop", ""),
		database: "db", migration: "select 1",
	}
	for _, dir := range []string{r.origin, r.server.path, r.home.path} {
		r.git(dir, "init", "--initial-branch=main")
		r.git(dir, "clean", "-f")
	}
	return r
}

func (r *splitRepository) git(dir string, args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.test"}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_CONFIG_NOSYSTEM=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %v: %v: %s", args, err, out)
	}
	return string(out)
}

func (r *splitRepository) composeFile() string {
	services := map[string]string{
		r.database: "<<: *postgres",
		"migrate":  fmt.Sprintf(`<<: *debian, command: ["psql -h postgres -U postgres -c '%s'"], depends_on: {%s: {condition: service_healthy}}`, r.migration, r.database),
		"app":      fmt.Sprintf("<<: *debian, environment: {RELEASE: %d}, depends_on: {migrate: {condition: service_completed_successfully}}", r.release),
	}
	if r.worker != "" {
		services[r.worker] = fmt.Sprintf("<<: *debian, environment: {RELEASE: %d}", r.release)
	}
	file := repositoryHead
	for _, name := range slices.Sorted(maps.Keys(services)) {
		file += fmt.Sprintf("  %s: {%s}\n", name, services[name])
	}
	return file
}

// commitAndPull commits a new compose file and pulls it on both machines. It checks that no file of Stellar shows up in
// `git status`.
func (r *splitRepository) commitAndPull() {
	r.t.Helper()
	for name, text := range map[string]string{"compose.yaml": r.composeFile(), ".gitignore": ".env\n"} {
		if err := os.WriteFile(filepath.Join(r.origin, name), []byte(text), 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
	r.git(r.origin, "add", ".")
	r.git(r.origin, "commit", "-m", "Change the project")
	for _, m := range []*composeDir{r.server, r.home} {
		r.git(m.path, "pull", "--ff-only", r.origin, "main")
		if status := r.git(m.path, "status", "--porcelain"); status != "" {
			r.t.Errorf("git status on %s: %s", m.name, status)
		}
	}
}

// appFinds waits until the app's database queries give the wanted result. Pass "real" to expect the real data, or
// "error" to expect a failure. The app tries each of the given host names. Reaching an empty database fails the test at
// once.
func (r *splitRepository) appFinds(step, want string, names ...string) {
	r.t.Helper()
	if len(names) == 0 {
		names = []string{r.database, "postgres", "shop-" + r.database + "-1"}
	}
	const query = `select coalesce(max('real'), 'empty') from pg_tables where tablename = 'orders'`
	script := fmt.Sprintf(`for name in %s; do PGCONNECT_TIMEOUT=2 debian psql -At -h $name -U postgres -c "%s" 2>/dev/null || echo error & done; wait`, strings.Join(names, " "), query)
	r.server.eventually(step, func() error {
		out, err := r.server.shell("shop-app-1", script)
		if strings.Contains(out, "empty") {
			r.t.Fatalf("%s: the app has reached an empty database: %q", step, out)
		}
		if err == nil && strings.Count(out, want) != len(names) {
			return fmt.Errorf("got %q, want %s for each of %v", out, want, names)
		}
		return err
	})
}

func (r *splitRepository) runsRelease(m *composeDir, service string, want int) {
	r.t.Helper()
	if got := strings.TrimSpace(m.nerd("exec", "shop-"+service+"-1", "sh", "-c", "echo $RELEASE")); got != fmt.Sprint(want) {
		r.t.Errorf("%s runs release %s, want %d", service, got, want)
	}
}

func (r *splitRepository) deploy() {
	r.commitAndPull()
	r.home.compose("up", "-d", "db", "migrate")
	r.server.compose("up", "-d", "--join", "app")
	r.home.nerd("exec", "shop-db-1", "debian", "psql", "-h", "127.0.0.1", "-U", "postgres", "-c", "create table orders ()")
	r.appFinds("the first deployment", "real")
	for _, m := range []*composeDir{r.server, r.home} {
		if _, err := os.Stat(filepath.Join(m.path, "compose.override.yaml")); err != nil {
			r.t.Errorf("the project has no override on %s: %v", m.name, err)
		}
	}
}

func (r *splitRepository) addRenameAndDeleteWorker() {
	r.worker = "worker"
	r.commitAndPull()
	r.home.plain("up", "-d")
	r.home.compose("up", "-d")
	r.release++
	r.commitAndPull()
	r.home.plain("up", "-d")
	r.runsRelease(r.home, "worker", r.release)
	r.server.plain("up", "-d")
	// The server has just started an unwanted second worker. A compose override file normally
	// disables the home machine's services on the server. That file does not list the new worker yet.
	r.home.seesServices("shop", r.server.node, "app running", "worker running replica")
	r.server.compose("down", "worker")
	r.appFinds("a pull that adds a service", "real")

	r.worker = "queue"
	r.commitAndPull()
	r.home.plain("up", "-d", "--remove-orphans")
	r.home.compose("up", "-d")
	r.server.compose("up", "-d")
	r.server.seesServices("shop", r.home.node, "db running healthy", "migrate completed", "queue running")
	r.appFinds("a pull that renames a service", "real")

	r.worker = ""
	r.commitAndPull()
	r.home.compose("up", "-d", "--remove-orphans")
	r.server.plain("up", "-d", "--remove-orphans")
	r.server.seesServices("shop", r.home.node, "db running healthy", "migrate completed")
	r.home.seesServices("shop", r.server.node, "app running")
	r.appFinds("a pull that deletes a service", "real")
}

func (r *splitRepository) failMigration() {
	r.migration = "select pg_sleep(3); alter table missing add paid bool"
	r.release++
	r.commitAndPull()
	r.home.plain("up", "-d")
	if result := r.server.try("up", "-d"); result.code != 1 || !strings.Contains(result.stderr, "migrate") {
		r.t.Errorf("up after a failed migration: %v", result)
	}
	r.runsRelease(r.server, "app", r.release-1)
	r.appFinds("a failed migration", "real")

	r.migration = "alter table orders add if not exists paid bool"
	r.commitAndPull()
	r.home.plain("up", "-d")
	r.server.compose("up", "-d")
	r.runsRelease(r.server, "app", r.release)
	r.appFinds("the corrected migration", "real")
}

// cleanAndLoseHome starts all services on the server by mistake, including a second, empty database. The app must not
// reach that database, even while the home machine is off. The mistake is `git clean`, which deletes the override file.
func (r *splitRepository) cleanAndLoseHome() {
	r.git(r.server.path, "clean", "-fdx")
	r.server.plain("up", "-d")
	r.home.seesServices("shop", r.server.node, "app running", "db running healthy stray", "migrate completed replica")
	r.appFinds("git clean", "real")
	r.home.findsExactly("", "service-stray shop/db")

	r.home.plain("stop", "db")
	r.appFinds("a stopped database", "error")
	r.home.plain("start", "db")
	r.home.powerOff()
	r.server.seesServices("shop", r.home.node, "db unknown", "migrate unknown")
	r.appFinds("an outage at home", "error")
	r.home.powerOnWithDocker(true)
	r.appFinds("the end of the outage", "real")

	r.server.compose("down", "db", "migrate")
	r.server.compose("up", "-d")
	r.server.plain("up", "-d")
	r.home.seesServices("shop", r.server.node, "app running")
	r.appFinds("the repair", "real")
}

// renameDatabase checks that renaming the database service never leads the app to an empty database. The real database
// runs on the home machine, but the server deploys the rename first. The new name is not yet assigned to any machine,
// so the server may start its own empty database.
func (r *splitRepository) renameDatabase() {
	r.database = "database"
	r.commitAndPull()
	r.server.plain("up", "-d")
	r.home.seesServices("shop", r.server.node, "app running", "database running healthy stray")
	r.appFinds("a renamed database on the server", "error", "database", "shop-database-1")
	r.appFinds("a renamed database on the server", "real", "postgres")
	r.home.plain("up", "-d", "--remove-orphans")
	r.appFinds("a renamed database on both machines", "real")
	r.server.compose("down", "database")
	r.home.compose("up", "-d")
	r.server.compose("up", "-d")
	r.appFinds("the last update", "real")
}
