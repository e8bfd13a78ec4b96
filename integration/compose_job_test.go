//go:build release

package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// useLatestCompose replaces the node's Docker Compose with the latest release.
func (n *node) useLatestCompose() {
	n.t.Helper()
	plugins := testx.Unpacked(n.t, "newcompose") + "/usr/libexec/docker/cli-plugins"
	link := filepath.Join(n.daemon.dir, "cli-plugins")
	if err := os.Remove(link); err != nil {
		n.t.Fatal(err)
	}
	if err := os.Symlink(plugins, link); err != nil {
		n.t.Fatal(err)
	}
}

// The service db becomes healthy once the file flags/healthy exists. Only db and jobs are in the network "back", and only a
// job is in "audit".
const jobsFile = `networks: {back: {}, audit: {}}
volumes: {reports: {}}
services:
  web: {<<: *server, environment: {WHO: web}, depends_on: [db]}
  db:
    <<: *server
    environment: {WHO: db}
    networks: [default, back]
    volumes: ["./flags:/flags:ro"]
    healthcheck: {test: [CMD, test, -e, /flags/healthy], interval: 200ms, start_interval: 200ms, start_period: 1h}
jobs:
  seed: {<<: *server, networks: [back], command: [wget, -qO-, "http://db"], depends_on: [db], triggers: {manual: true}}
  migrate:
    <<: *server
    command: [sh, -c, "echo reached $$(wget -qO- http://db) $$(wget -qO- http://web)"]
    depends_on: {db: {condition: service_healthy}, seed: {condition: service_completed_successfully}}
    triggers: {manual: true}
  audit:
    <<: *server
    profiles: [tools]
    networks: [audit, back]
    volumes: ["reports:/reports"]
    command: [sh, -c, "wget -O /reports/db http://db && exit 3"]
    triggers: {manual: true}
`

// TestComposeJobs splits a project with `jobs` across two machines, with the latest Docker Compose. This Docker has no jobs
// extension, so compose runs a job as a one-off container, and refuses to schedule one.
func TestComposeJobs(t *testing.T) {
	t.Parallel()
	testx.Unpacked(t, "newcompose")
	b := newMachinePair(t, nodeOptions{docker: newDocker})
	b.server.useLatestCompose()
	b.home.useLatestCompose()
	server, home := b.project("shop", jobsFile)
	home.write("flags/keep", "")
	home.compose("up", "-d", "db")
	server.compose("up", "-d", "--join", "web")
	for service, d := range map[string]*composeDir{"web": server, "db": home} {
		wantOutput(t, d.typed("docker compose up -d; docker compose ps"), 0, "shop-"+service+"-1")
		d.hasContainers(service)
	}

	wantOutput(t, server.typed(`: >log; stellar compose run --rm migrate 2>log &
until grep -q 'is not healthy yet' log || ! kill -0 $!; do sleep 0.1; done
touch `+home.path+"/flags/healthy; trap 'cat log' EXIT; wait $!"), 0, "Waiting to start migrate: db on "+home.name, "reached db web")
	wantOutput(t, home.typed("stellar compose run --rm migrate; docker compose run --rm migrate"), 0, "reached db web")
	wantOutput(t, server.typed("stellar compose run audit"), 3)
	if !server.isManaged("shop_audit") {
		t.Error("the network that only a job uses is not Stellar's")
	}
	wantOutput(t, server.typed("stellar compose up -d migrate"), 1, "can only be triggered with")
	for _, d := range []*composeDir{server, home} {
		r := d.typed("stellar service ls -o json; stellar check")
		if r.code != 0 || regexp.MustCompile(`seed|migrate|audit`).MatchString(servicesIn(r.stdout)) {
			t.Errorf("on %s, a finished job is a service or a fault: %v", d.name, r)
		}
	}

	const backup = `  backup: {<<: *server, depends_on: [db], triggers: {schedule: ["0 3 * * *"]}}`
	server.write("compose.yaml", composeServer+jobsFile+backup)
	home.write("compose.yaml", composeServer+jobsFile+backup)
	server.followsFix("it disables db, on which backup depends")
	wantOutput(t, server.typed("stellar compose up -d; docker compose up -d; stellar compose start"), 0, "does not schedule the job backup")
	wantOutput(t, home.typed("stellar compose up -d"), 1, "scheduled jobs", "backup")
	wantOutput(t, home.typed("stellar compose down db"), 0, "the job backup stays scheduled here")

	const report = `  report: {<<: *server, profiles: [nightly], triggers: {schedule: ["0 4 * * *"]}}`
	server.write("compose.yaml", composeServer+jobsFile+report)
	server.compose("down", "web")
	wantOutput(t, server.typed("stellar compose --profile '*' up -d"), 2, "name the profiles")

	server.knowsAllComposeVerbs()
}

// servicesIn returns the lines of `stellar service ls -o json` that name a service.
func servicesIn(list string) string {
	return strings.Join(regexp.MustCompile(`"service\w*": *"[^"]*"`).FindAllString(list, -1), "\n")
}

// knowsAllComposeVerbs checks that `stellar compose` refuses no verb in the help of the node's Docker Compose.
func (d *composeDir) knowsAllComposeVerbs() {
	d.t.Helper()
	verbs := regexp.MustCompile(`(?m)^  ([a-z]+)  `).FindAllStringSubmatch(d.plain("--help").stdout, -1)
	if len(verbs) < 30 {
		d.t.Errorf("only %d verbs were found", len(verbs))
	}
	for _, verb := range verbs {
		d.compose("--engine", "docker", verb[1], "--help")
	}
}
