//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx"
)

// TestRemovalKeepsDockerContainers takes a Docker host out of its cluster in each way: by `cluster leave`, by force while
// its agent is stopped, and by a purge. Its container keeps running throughout.
func TestRemovalKeepsDockerContainers(t *testing.T) {
	t.Parallel()
	p := newMachinePair(t, nodeOptions{docker: debianDocker})
	server, home := p.server, p.home
	home.docker("network", "create", "front_net")
	p.runWebServer("app", "--network", "front_net")
	untouched := p.insideAtHome("app")

	t.Log("leave by the hints")
	home.stellarDocker("connect", "front_net")
	p.runWebServer("labelled", "--label", "stellar.io/network=true")
	labelledID := home.docker("ps", "--quiet", "--filter", "name=labelled")
	p.followRemovalHint(server, []string{"node", "rm", home.name}, "stellar docker disconnect front_net", "docker stop "+labelledID)
	home.stellarDocker("connect", "front_net")
	server.cli("network", "create", "mesh", "--docker")
	home.awaitDockerNetwork("mesh")
	p.runWebServer("managed", "--network", "mesh")
	p.followRemovalHint(home, []string{"cluster", "leave"}, "stellar docker revert")
	home.eventually("the node leaves", func() error {
		_, err := home.run("cluster", "leave", "--yes")
		return err
	})
	home.docker("rm", "--force", "managed")

	t.Log("a removal that the machine misses")
	home.joinAt(server, "192.0.2.1")
	home.stellarDocker("connect", "front_net")
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		p.t.Fatal(err)
	}
	server.cli("node", "rm", home.name, "--force", "--yes")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")

	t.Log("--dead with the name that the machine has again")
	if strings.Contains(server.cli("ipam", "ls"), "quarantined") {
		server.cli("node", "rm", home.name, "--force", "--dead", "--yes")
	}
	server.refuses(7, "is running", "node", "rm", home.name, "--force", "--dead", "--yes")
	server.statusOf(home.name, "ready")

	t.Log("a purge")
	home.stellarDocker("connect", "front_net")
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
}

// runWebServer starts a container at home.
func (p *machinePair) runWebServer(name string, flags ...string) {
	p.t.Helper()
	args := append([]string{"run", "-d", "--name", name, "--stop-signal", "KILL"}, flags...)
	p.home.docker(append(args, testx.BusyboxName, "httpd", "-f")...)
}

// insideAtHome returns a container's start time, its network configuration and its resolv.conf.
func (p *machinePair) insideAtHome(container string) string {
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
func (p *machinePair) followRemovalHint(on *node, removal []string, commands ...string) {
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
			p.home.stellarDocker(words[2:]...)
		}
	}
}
