//go:build release

package integration

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestDockerReplacementHints follows the hints that lead a running project from an external network
// of Docker into one of Stellar.
func TestDockerReplacementHints(t *testing.T) {
	t.Parallel()
	const file = composeServer + `services:
  web: {<<: *server, environment: {WHO: web}, labels: {stellar.io/ready: "tcp:80"}}
  db: {<<: *server, environment: {WHO: db}, profiles: [data]}
  backup: {<<: *server, entrypoint: [sleep], command: [infinity], network_mode: "service:db", profiles: [data]}
  app: {<<: *server}
networks:
  default: {name: shared, external: true}
`
	p := newDockerPair(t, "")
	p.home.machine.joinAt(p.server.machine, "192.0.2.1")
	server, project := p.server, p.server.project("wiki", file)
	server.docker("network", "create", "shared")
	project.plain("up", "-d", "web", "db", "backup")
	server.eventually("endpoint ls says why the label has no effect", func() error {
		if r := project.output(project.command(project.path, binary, "endpoint", "ls", "-o", "wide")); !strings.Contains(r.String(), "`stellar compose up -d`") {
			return fmt.Errorf("endpoint ls: %v", r)
		}
		return nil
	})

	// Compose has bound db to the network's id, and this command line cannot create db again.
	pids := func() string {
		return server.docker("inspect", "--format", "{{.State.Pid}}", "wiki-web-1", "wiki-db-1")
	}
	before := pids()
	refusal := project.try("up", "-d", "web")
	hints := regexp.MustCompile("`docker ([^`]+)`").FindAllStringSubmatch(refusal.stderr, -1)
	if refusal.code == 0 || len(hints) != 2 || pids() != before {
		t.Fatalf("want a refusal with two commands, and the pids %q; got %q and %v", before, pids(), refusal)
	}
	follow := func(hint []string) {
		t.Helper()
		if r := project.output(project.command(project.path, "docker", strings.Fields(hint[1])...)); r.code != 0 {
			t.Fatalf("%s: %v", hint[0], r)
		}
	}
	follow(hints[0])
	if r := project.compose("up", "-d", "web"); !strings.Contains(r.stderr, hints[1][0]) {
		t.Errorf("up does not repeat the hint %s: %v", hints[1][0], r)
	}
	follow(hints[1])
	if got := server.docker("exec", "wiki-backup-1", "ip", "-4", "-o", "address"); !strings.Contains(got, "eth0") {
		t.Fatalf("the sidecar has no network: %s", got)
	}

	p.home.project("wiki", file).compose("up", "-d", "--join", "app")
	p.home.gets("wiki-app-1", map[string]string{"web": "web", "db": "db"})
	if extra := server.docker("ps", "--all", "--quiet", "--filter", "name=wiki-app"); extra != "" {
		t.Error("the hints have started a service that the server did not run")
	}
	server.cli("check")
}
