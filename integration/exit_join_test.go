package integration

import (
	"slices"
	"syscall"

	"stellar.io/stellar/internal/testx"
)

// proxyNetwork has no exit. Docker takes a container's default routes from it, because it has IPv6 and its name sorts first.
const proxyNetwork = "a-proxy"

// composeWith runs `docker compose` or `stellar compose` in a project.
func composeWith(program string, project *composeDir, args ...string) {
	project.t.Helper()
	if program == "docker" {
		project.plain(args...)
	} else {
		project.compose(args...)
	}
}

// recreateProjects types `down` with one program and `up` with the other, for the projects with an exit. A connected
// network gets a bridge with a new name each time.
func (b *exitCluster) recreateProjects() {
	for _, step := range []struct{ down, up string }{{"docker", "stellar"}, {"stellar", "docker"}} {
		for _, s := range b.routed {
			if s.docker {
				composeWith(step.down, b.project(s), "down")
				composeWith(step.up, b.project(s), "up", "-d")
			}
		}
		b.wantExit("after " + step.down + " compose down and " + step.up + " compose up")
	}
	b.awaitHomeAddresses("after down and up", b.others...)
}

func (b *exitCluster) recreateProjectsWithoutAgent() {
	b.withoutHomeAgent("after down and up", syscall.SIGTERM, func() {
		for _, project := range b.projects {
			project.plain("down")
			project.plain("up", "-d")
		}
	})
	b.awaitHomeAddresses("after down and up without the agent", b.others...)
}

// joinProxy adds Docker's senders with an exit to proxyNetwork: first by `docker network connect`, and then for good by
// their compose files. The network's other container must keep the home's address.
func (b *exitCluster) joinProxy() {
	proxy := sender{name: "proxy", port: 9050, docker: true, ipv6: true, control: true}
	b.startProxy(proxy)

	apps := slices.DeleteFunc(slices.Clone(b.routed), func(s sender) bool { return !s.docker })
	forEachApp := func(verb string) {
		for _, s := range apps {
			b.home.docker("network", verb, proxyNetwork, s.name)
		}
	}
	b.withoutHomeAgent("docker network connect", syscall.SIGTERM, func() { forEachApp("connect") })
	forEachApp("disconnect")
	b.wantExit("after docker network disconnect")
	forEachApp("connect")
	b.wantExit("after docker network connect")

	// No app has been in the new network, so only the lock inside each app covers its first packets.
	forEachApp("disconnect")
	b.home.docker("rm", "-f", proxy.name)
	b.home.docker("network", "rm", proxyNetwork)
	b.startProxy(proxy)
	for _, s := range apps {
		s.inProxy = true
		b.project(s).write("compose.yaml", s.composeFile())
	}
	b.project(apps[0]).plain("up", "-d", "--force-recreate")
	b.project(apps[1]).compose("up", "-d", "--force-recreate")
	b.wantExit("with the proxy's network in the compose files")
	b.awaitHomeAddresses("beside the apps", proxy)
	b.home.awaitNoFindings()
}

// startProxy creates proxyNetwork with one container.
func (b *exitCluster) startProxy(proxy sender) {
	b.home.docker("network", "create", "--ipv6", "--subnet", "fd00:d:a::/64", proxyNetwork)
	b.home.docker("run", "-d", "--name", proxy.name, "--network", proxyNetwork, "--restart", "always", "--stop-signal", "SIGKILL",
		testx.ProbeName, "sh", "-c", proxy.script())
	b.awaitHomeAddresses("alone in its network", proxy)
}
