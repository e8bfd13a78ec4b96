//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// TestExitCommands follows an exit through its life, as the operator sees it: refusals, check and trace, a restore from
// an older backup, the move to a new server, and the removal of the exit node.
func TestExitCommands(t *testing.T) {
	t.Parallel()
	const recipient = "192.0.2.77"
	in := newLab(t)
	in.newVisitor(77)
	server := in.newNode(nodeOptions{}).atPublic(1)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	spare := in.newNode(nodeOptions{}).atPublic(2)
	spare.host.Run(t, "iptables", "-P", "FORWARD", "DROP") // Docker and ufw set this policy.
	for _, m := range []*node{server, home, spare} {
		m.startAgent()
	}
	server.cli("cluster", "init")
	home.joinAt(server, "192.0.2.1")
	spare.cli("cluster", "join", "192.0.2.1", "--token-file", writeConfig(t, server.token("--role", "node")))
	spare.awaitReady()
	home.upProject(projectOf("mail", false, api.ProjectNetwork{Name: "mail"}, api.ProjectNetwork{Name: "game"}))
	home.respond("smtp", "network", "mail")
	home.takes("tunnel", server, spare)
	backup := server.backup()

	t.Log("A node has one gateway.")
	server.forward("25", "smtp:7000", "--node", spare.name)
	server.refuses(7, "only one such gateway", "network", "set", "mail", "--exit", server.name)
	server.cli("port", "rm", "25", "--node", spare.name)
	server.cli("network", "set", "mail", "--exit", server.name)
	server.refuses(7, "uses the exit "+server.name, "port", "add", "25", "smtp:7000", "--node", spare.name)
	server.refuses(7, "only one such gateway", "network", "set", "game", "--exit", spare.name)

	t.Log("The exit works.")
	home.awaitNoFindings()
	server.awaitNoFindings()
	server.awaitOutput("leaves node "+server.name+" as 192.0.2.1", "trace", "smtp", recipient)
	server.awaitTrace("smtp", recipient, "", "which answers a probe")
	server.awaitOutput("path mtu", "trace", "smtp", recipient, "--probe")

	t.Log("The exit node drops the traffic.")
	remove := server.filter("forward", "drop")
	home.awaitOutput("the exit "+server.name+" does not forward", "check")
	server.awaitTrace("smtp", recipient, cause.ForwardDrop)
	remove()
	remove = server.filter("prerouting", "ip ttl 1 drop")
	home.awaitFinding(cause.ExitSilent, "does not answer a probe")
	remove()

	t.Log("Another network holds a container's default route.")
	home.respond("both", "network", "game,mail")
	server.awaitOutput("leaves node "+server.name+" as 192.0.2.1", "trace", "both", recipient)
	home.awaitNoFindings()
	server.cli("network", "set", "game", "--exit", server.name)
	home.awaitNoFindings()

	t.Log("The server is restored from a backup without the exits.")
	server.powerOff()
	restored := in.newNode(nodeOptions{}).atPublic(1)
	restored.startAgent()
	restored.cli("cluster", "restore", backup, "--wait", "0s")
	restored.awaitReady()
	restored.awaitRestored()
	restored.awaitOutput("leaves node "+server.name+" as 192.0.2.1", "trace", "smtp", recipient)

	t.Log("The exits move one by one, and the port follows them.")
	restored.forward("25", "smtp:7000")
	restored.eventually("the spare port is added", func() error {
		_, err := restored.run("port", "add", "25", "smtp:7000", "--node", spare.name)
		return err
	})
	restored.cli("network", "set", "mail", "--exit", spare.name)
	restored.awaitTrace("smtp", recipient, cause.Exit, "a node can have only one exit")
	restored.cli("network", "set", "game", "--exit", spare.name)
	restored.awaitOutput("leaves node "+spare.name+" as 192.0.2.2", "trace", "smtp", recipient)
	home.in("mail", "pinger")
	home.reaches("pinger", recipient)
	in.newVisitor(78).gets("tcp", "192.0.2.2:25", "smtp 7000")

	t.Log("The exit node is removed.")
	restored.cli("port", "rm", "25")
	spare.powerOff()
	restored.cli("node", "rm", "--force", "--dead", "--yes", spare.name)
	restored.awaitTrace("smtp", recipient, cause.Exit, "is not a node of the cluster")
	home.awaitOutput("network mail has no internet access", "check")
	restored.cli("network", "set", "mail", "--exit", "none")
	restored.cli("network", "set", "game", "--exit", "none")
	restored.awaitTrace("smtp", recipient, "", "masqueraded")
	home.awaitNoFindings()
}

// TestExitDiagnosisWithDocker checks and traces a connected and a managed network, whose packets leave by Docker's bridges.
func TestExitDiagnosisWithDocker(t *testing.T) {
	t.Parallel()
	const recipient = "192.0.2.77"
	in := newLab(t)
	in.newVisitor(77)
	site, server := in.newSite(10), in.newNode(nodeOptions{}).atPublic(1)
	home := in.newNode(nodeOptions{docker: debianDocker, images: []testx.Image{testx.MustProbe(t)}}).atSite(site, 12)
	server.startAgent()
	server.cli("cluster", "init", "--network", "10.64.0.0/12")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	project := func(name string) *composeDir {
		const file = "services: {app: {container_name: %s, image: %q, pull_policy: never, stop_signal: SIGKILL, command: [probe, respond, app, '7000']}}"
		return home.project(name, fmt.Sprintf(file, name, testx.ProbeName))
	}
	project("connected").plain("up", "-d")
	home.stellarDocker("connect", "connected_default")
	managed := project("managed")
	managed.compose("up", "-d")
	home.takes("tunnel", server)

	for _, name := range []string{"connected", "managed"} {
		server.cli("network", "set", name+"-default", "--exit", server.name)
		server.awaitTrace(name, recipient, "")
		server.awaitOutput("leaves node "+server.name+" as 192.0.2.1", "trace", name, recipient)
	}
	home.awaitNoFindings()

	t.Log("The provider's resolver ignores the exit's address.")
	serveResolvers(t, in)
	in.lan.Outside.Run(t, "nft", "table ip provider { chain in { type filter hook input priority 0; ip saddr 192.0.2.1 ip daddr "+hostResolver+" drop; }; }")
	home.runNamed("asker", "--network", "connected_default", "--dns", hostResolver)
	home.awaitFinding(cause.ExitDNS, "its resolver "+hostResolver)
	home.docker("rm", "-f", "asker")
	home.runNamed("asker", "--network", "connected_default", "--dns", otherResolver)
	home.awaitAttached("asker")
	home.awaitNoFindings()

	t.Log("The exit outlives the project's network.")
	if down := managed.compose("down"); !strings.Contains(down.stderr, "`stellar network rm managed-default`") {
		t.Errorf("`down` does not say that the network stays: %s", down)
	}
	server.cli("network", "rm", "--yes", "managed-default")
	home.eventually("Docker's network is no longer managed", func() error {
		if out := home.cli("docker", "ls"); strings.Contains(out, "managed-default") {
			return errors.New(out)
		}
		return nil
	})
	managed.plain("up", "-d")
	if f := home.awaitFinding(cause.ExitBypassed, "managed_default is not connected to Stellar"); f.Severity != api.SeverityError {
		t.Errorf("a leak has the severity %s", f.Severity)
	}
	managed.plain("down")
	managed.compose("up", "-d")
	server.awaitOutput("leaves node "+server.name+" as 192.0.2.1", "trace", "managed", recipient)
	managed.compose("down")
	server.cli("network", "set", "managed-default", "--exit", "none")
	managed.compose("up", "-d")
	server.awaitOutput("masqueraded", "trace", "managed", recipient)

	t.Log("A reset asks first, and names the network that would lose its exit.")
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	reset := home.command("/", binary, append([]string{"agent", "reset", "--data-dir", home.dir + "/data", "--run-dir", home.dir + "/run"}, home.flags...)...)
	wantOutput(t, home.output(reset), 2, "network connected-default will reach the internet from this machine's address")
}
