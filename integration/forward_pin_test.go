//go:build release

package integration

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

// TestCommandsNameGainedPorts gives a waiting port a target with each command that can do so. It then follows the advice
// of `check` for a port that has only a namesake left.
func TestCommandsNameGainedPorts(t *testing.T) {
	t.Parallel()
	p := newDockerPair(t, "")
	p.home.machine.joinAt(p.server.machine, "192.0.2.1")
	file := func(who, labels string) string {
		return composeServer + "services: {web: {<<: *server, environment: {WHO: " + who + "}, labels: [" + labels + "]}}\n" +
			"networks: {default: {name: proxy, external: true}}"
	}
	server := dockerConsole{p.server, p.server.project("edge", file("edge", ""))}
	blue, green := dockerConsole{p.home, p.home.project("blue", file("blue", ""))}, dockerConsole{p.home, p.home.project("green", file("green", ""))}
	shows := func(want string) {
		t.Helper()
		server.eventually("the port shows "+want, func() error {
			page, err := server.host.Output("busybox", "timeout", "2", "wget", "-qO-", "http://192.0.2.1:8080/")
			return errors.Join(err, sameNames([]string{strings.TrimSpace(page)}, want))
		})
	}
	server.types("docker network create proxy; stellar docker connect proxy", 0)
	server.types("stellar port add 8080 web:80 --network proxy --allow-from 203.0.113.7", 0)
	blue.wantListed("8080", "port", "ls")
	notice := "Node " + server.name + " already forwards its port 8080/tcp to the name web. After this command, 203.0.113.7/32 can connect to web:80 on this machine"
	question := "forward port 8080/tcp of " + server.name + " to this machine"

	blue.types("docker network create proxy; serve web proxy; "+declined("stellar docker connect proxy"), 1, notice, question)
	blue.types("docker rm -f web; stellar docker connect proxy", 0)
	blue.types(declined("stellar service add web host --network proxy --port 80"), 1, notice, question)
	blue.types(declined("stellar compose up -d"), 1, notice, question)
	blue.types("stellar compose up -d", 0, notice)
	shows("blue")
	for _, console := range []dockerConsole{blue, green, server} {
		if out := console.types("stellar compose up -d", 0); strings.Contains(out, "already forwards") {
			t.Errorf("the port gets no new target, but compose says:\n%s", out)
		}
	}
	server.eventually("the port is pinned", func() error { return server.hasReplicatedPin(blue.name) })
	const pin = "service web of project blue on node "
	server.types("stellar port add 8080 web:80 --network proxy; stellar port ls", 0, "PINNED-TO", pin+blue.name)
	server.types("stellar port add 8081 web:80 --network proxy --dry-run", 0, "the port leads only to service web of project edge", "--pin "+green.name+"/green")

	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	blue.types("docker compose down", 0)
	server.startAgent()
	server.types("docker compose down", 0)
	report := server.reports("to pin the port to service web of project green")
	server.types("busybox timeout 2 wget -qO- http://192.0.2.1:8080/ | grep green", 1)
	server.followsHint(report, "stellar port add")
	shows("green")
	server.types("stellar port ls", 0, "203.0.113.7")
}

// TestPortNamesItsNewTarget renames a project's folder, which renames its network too. Both machines name the new network,
// and the printed command opens the port again.
func TestPortNamesItsNewTarget(t *testing.T) {
	t.Parallel()
	const file = composeServer + "services: {git: {<<: *server, environment: {WHO: git}}}"
	p := newDockerPair(t, "")
	p.home.machine.joinAt(p.server.machine, "192.0.2.1")
	server := dockerConsole{p.server, p.server.project("unused", file)}
	code, forge := dockerConsole{p.home, p.home.project("code", file)}, dockerConsole{p.home, p.home.project("forge", file)}
	code.types("stellar compose up -d", 0)
	server.forward("8080", "git:80", "--allow-from", "203.0.113.7")
	code.types("stellar compose down", 0)
	forge.types("stellar compose up -d", 0)

	const cause = "running under that name: service git of project forge on node "
	server.reports(cause + forge.name + " in network forge-default")
	server.followsHint(forge.reports(cause), "stellar port add")
	server.serves(server.host, "192.0.2.1:8080", "git")
	server.types("stellar port ls", 0, "203.0.113.7", "forge-default")
	server.types(declined("stellar node rm "+forge.name+" --force"), 1, "port 8080/tcp of node "+server.name+", which stays pinned to service git")
}

// TestComposeNamesPortsOfOtherContainers starts one service with `stellar compose up`, in a network whose other container
// has the name that a waiting port follows. That container joins the cluster too.
func TestComposeNamesPortsOfOtherContainers(t *testing.T) {
	t.Parallel()
	const file = composeServer + "services: {web: {<<: *server}, db: {<<: *server}, admin: {<<: *server, environment: {WHO: panel}}}"
	for name, start := range map[string]string{
		"converted": "docker compose up -d db admin",
		"connected": "docker compose up -d db && serve panel shop_default --network-alias admin",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newDockerPair(t, "")
			p.home.machine.joinAt(p.server.machine, "192.0.2.1")
			server, home := dockerConsole{p.server, p.server.project("shop", file)}, dockerConsole{p.home, p.home.project("shop", file)}
			server.types("stellar compose up -d web && stellar port add 8080 admin:80 --network shop-default", 0)
			home.wantListed("8080", "port", "ls")
			home.types(start, 0)

			const notice = "already forwards its port 8080/tcp to the name admin"
			home.types(declined("stellar compose up -d --join db"), 1, notice, "forward port 8080/tcp of "+server.name)
			home.types("stellar compose up -d --join db", 0, notice)
			server.serves(server.host, "192.0.2.1:8080", "panel")
		})
	}
}
