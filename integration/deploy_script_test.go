//go:build release

package integration

import (
	"path/filepath"
	"regexp"
	"strings"

	"stellar.io/stellar/internal/testx"
)

// unattended runs a shell script in the project's directory without a terminal, as cron or a CI job does.
func (d *composeDir) unattended(script string) composeResult {
	return d.output(d.command(d.path, "sh", "-ec", `PATH=$0:$PATH; `+script, filepath.Dir(binary)))
}

// deployScript has commands that each ask a question at their first run, because the network public has discovery.
var deployScript = []string{
	"stellar compose up -d",
	"stellar service add nas 192.168.1.50 --network public --port 5001",
	"stellar endpoint attach by-hand --network public",
}

// runsDeployScript runs deployScript without a terminal. Each command first refuses and changes nothing. After one run of
// the command with --yes that the refusal prints, the unchanged script passes and changes nothing.
func (b *proxiedDocker) runsDeployScript() {
	b.cli("network", "create", "public", "--docker", "--discovery")
	b.docker("run", "-d", "--name", "by-hand", "--stop-signal", "KILL", testx.BusyboxName, "sleep", "infinity")
	project := b.project("deployed", composeServer+`services:
  web: {<<: *server, networks: [public, default]}
  migrate: {<<: *server, command: ["true"], networks: [public]}
networks: {public: {external: true}}`)
	state := func() string {
		names := b.cli("network", "ls", "-o", "name") + b.cli("service", "ls", "-o", "name") + b.docker("network", "ls", "--quiet")
		return names + b.docker("ps", "--all", "--quiet") + strings.Repeat("\nattached", len(b.endpointsOf("by-hand")))
	}
	for i, line := range deployScript {
		before := state()
		refusal := project.unattended(strings.Join(deployScript, "\n"))
		wantOutput(b.t, refusal, 2, "without a terminal: Really ")
		if after := state(); after != before {
			b.t.Fatalf("the refused %s has changed\n%s\ninto\n%s", line, before, after)
		}
		want := line + " --yes"
		if i == 0 {
			want = "stellar compose --yes up -d"
		}
		hint := regexp.MustCompile("to answer yes: `(.*)`").FindStringSubmatch(refusal.stderr)
		if hint == nil || hint[1] != want {
			b.t.Fatalf("want the hint %s, got %v", want, refusal)
		}
		wantOutput(b.t, project.unattended(hint[1]), 0)
	}
	before, started := state(), b.docker("inspect", "--format", "{{.State.StartedAt}}", "deployed-web-1")
	wantOutput(b.t, project.unattended(strings.Join(deployScript, "\n")), 0)
	if after := state(); after != before || b.docker("inspect", "--format", "{{.State.StartedAt}}", "deployed-web-1") != started {
		b.t.Errorf("the repeated script has restarted the web server, or has changed\n%s\ninto\n%s", before, after)
	}
}
