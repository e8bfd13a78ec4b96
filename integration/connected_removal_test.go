//go:build release

package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/broken"
)

// TestRemovalKeepsDockerContainers takes a Docker host out of its cluster in each way: by `cluster leave`, by force while
// its agent is stopped, and by a purge. Its container keeps running throughout.
func TestRemovalKeepsDockerContainers(t *testing.T) {
	t.Parallel()
	withEachDockerPair(t, nil, func(p *plainDockerPair) {
		server, home := p.server, p.home
		home.docker("network", "create", "front_net")
		p.runWebServer("app", "--network", "front_net")
		untouched := p.insideAtHome("app")

		p.t.Log("leave by the hints")
		p.stellarDocker(home, "connect", "front_net")
		p.runWebServer("labelled", "--label", "stellar.io/network=true")
		labelledID := home.docker("ps", "--quiet", "--filter", "name=labelled")
		p.followRemovalHint(server, []string{"node", "rm", home.name}, "stellar docker disconnect front_net", "docker stop "+labelledID)
		p.stellarDocker(home, "connect", "front_net")
		server.cli("network", "create", "mesh", "--docker")
		home.eventually("Docker has the managed network", func() error {
			_, err := home.daemon.do("network", "inspect", "mesh")
			return err
		})
		p.runWebServer("managed", "--network", "mesh")
		p.followRemovalHint(home, []string{"cluster", "leave"}, "stellar docker revert")
		home.eventually("the node leaves", func() error {
			_, err := home.run("cluster", "leave", "--yes")
			return err
		})
		home.docker("rm", "--force", "managed")

		p.t.Log("a removal that the machine misses")
		home.joinAt(server, "192.0.2.1")
		p.stellarDocker(home, "connect", "front_net")
		if err := home.stopAgent(syscall.SIGTERM); err != nil {
			p.t.Fatal(err)
		}
		server.cli("node", "rm", home.name, "--force", "--yes")
		home.startAgent()
		home.joinAt(server, "192.0.2.1")

		p.t.Log("--dead with the name that the machine has again")
		if strings.Contains(server.cli("ipam", "ls"), "quarantined") {
			server.cli("node", "rm", home.name, "--force", "--dead", "--yes")
		}
		server.refuses(7, "is running", "node", "rm", home.name, "--force", "--dead", "--yes")
		server.statusOf(home.name, "ready")

		p.t.Log("a purge")
		p.stellarDocker(home, "connect", "front_net")
		home.docker("start", "labelled")
		home.eventually("the labelled container has Stellar's resolv.conf", func() error {
			if text := home.docker("exec", "labelled", "cat", "/etc/resolv.conf"); !strings.Contains(text, "stellar.internal") {
				return errorText(text)
			}
			return nil
		})
		home.purge()
		if diff := cmp.Diff(untouched, p.insideAtHome("app")); diff != "" {
			p.t.Errorf("inside the connected container (-want +got):\n%s", diff)
		}
		if left := p.insideAtHome("labelled"); strings.Contains(left, "stellar") || strings.Contains(left, "proto 147") {
			p.t.Errorf("inside the labelled container:\n%s", left)
		}
	})
}

// TestRemovedMachineReturnsByHints removes a machine by force while a container runs in a managed network there. The hints of
// the join and of `stellar check` then lead the machine back, in the order in which they are printed.
func TestRemovedMachineReturnsByHints(t *testing.T) {
	t.Parallel()
	p := newPlainDockerPair(t, debianDocker, nil)
	server, home := p.server, p.home
	server.cli("network", "create", "mesh", "--docker")
	home.eventually("Docker has the managed network", func() error {
		_, err := home.daemon.do("network", "inspect", "mesh")
		return err
	})
	home.docker("network", "create", "edge")
	p.stellarDocker(home, "connect", "edge")
	home.serveName("managed", "--network", "mesh")
	home.serveName("connected", "--network", "edge")
	server.eventually("the leader has both leases", func() error {
		if list := server.cli("dns", "ls"); !strings.Contains(list, "managed") || !strings.Contains(list, "connected") {
			return errorText(list)
		}
		return nil
	})
	server.cli("node", "rm", home.name, "--force", "--yes")

	// A user other than root gets the first refusal, because the command cannot try a reset. Root gets the second.
	_, asUser := home.client().JoinCluster(t.Context(), api.JoinSpec{Address: "192.0.2.1:9640", Token: api.Secret(server.token())})
	_, asRoot := home.client().ResetRemoved(t.Context())
	refusal, isRefused := errors.AsType[*api.Error](asUser)
	if !isRefused || asRoot == nil || asUser.Error() != asRoot.Error() || !strings.Contains(refusal.Hint, "stellar agent reset") {
		t.Fatalf("the refusals are %v and %v", asUser, asRoot)
	}
	home.cli("agent", "reset", "--yes")
	home.joinAt(server, "192.0.2.1")

	var fix broken.Fix
	home.eventually("check names the removed node first", func() error {
		var report api.CheckReport
		r := home.output(home.command("/", binary, "check", "-o", "json"))
		if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || len(report.Items) == 0 || report.Items[0].Code != cause.FormerNode {
			return errorText(r.String())
		}
		fix, _ = broken.ParseFix(report.Items[0].Mend)
		return nil
	})
	if fix.Node != server.name || len(fix.Commands) != 1 {
		t.Fatalf("the fix is %+v", fix)
	}
	server.cli(append(strings.Fields(fix.Commands[0])[1:], "--yes")...)
	p.stellarDocker(home, "connect", "edge")
	home.awaitAttached("connected")
}

// runWebServer starts a container at home.
func (p *plainDockerPair) runWebServer(name string, flags ...string) {
	p.t.Helper()
	args := append([]string{"run", "-d", "--name", name, "--stop-signal", "KILL"}, flags...)
	p.home.docker(append(args, testx.BusyboxName, "httpd", "-f")...)
}

// insideAtHome returns a container's start time, its network configuration and its resolv.conf.
func (p *plainDockerPair) insideAtHome(container string) string {
	p.t.Helper()
	pid := p.home.docker("inspect", "--format", "{{.State.Pid}}", container)
	r := p.home.output(p.home.command("/", "nsenter", "--target", pid, "--net", "sh", "-ec", namespaceScript))
	if r.code != 0 {
		p.t.Fatal(r)
	}
	started := p.home.docker("inspect", "--format", "{{.State.StartedAt}}", container)
	return fmt.Sprintln(started, r.stdout, p.home.docker("exec", container, "cat", "/etc/resolv.conf"))
}

// followRemovalHint types a command that would remove the home machine, until its hint has the wanted commands. It then
// types those commands at home. The hint must not advise deleting anything.
func (p *plainDockerPair) followRemovalHint(on *node, removal []string, commands ...string) {
	p.t.Helper()
	on.eventually("the hint has the commands", func() error {
		_, err := on.run(append(removal, "--yes")...)
		if err == nil {
			p.t.Fatalf("%v succeeds although containers have addresses", removal)
		}
		if strings.Contains(err.Error(), "delete the containers") {
			p.t.Fatalf("the hint advises a deletion: %v", err)
		}
		if slices.ContainsFunc(commands, func(command string) bool { return !strings.Contains(err.Error(), "`"+command+"`") }) {
			return err
		}
		p.t.Log(err)
		return nil
	})
	for _, command := range commands {
		if words := strings.Fields(command); words[0] == "docker" {
			p.home.docker(words[1:]...)
		} else {
			p.stellarDocker(p.home, words[2:]...)
		}
	}
}
