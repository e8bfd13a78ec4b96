//go:build release

package integration

import (
	"strings"
	"syscall"
	"testing"
)

// TestUfwRulesOfNewDocker is TestUfwDockerRules on Docker 28, which has other iptables chains than Docker 26, and filters
// packets in the raw table too.
func TestUfwRulesOfNewDocker(t *testing.T) {
	t.Parallel()
	ufwDockerRules(t, newDocker)
}

// TestIPv6ByDaemonConfig uses Docker 28, whose daemon.json can enable IPv6 for all new networks.
func TestIPv6ByDaemonConfig(t *testing.T) {
	t.Parallel()
	b := newLab(t).newNode(nodeOptions{docker: newDocker}).atPublic(1)
	b.initCluster()
	restartWith := func(settings string) {
		b.daemon.stop(syscall.SIGTERM)
		b.daemon.configure(settings)
		b.daemon.start(b)
	}
	restartWith(`{"default-network-opts": {"bridge": {"com.docker.network.enable_ipv6": "true"}}}`)
	const file = composeServer + "services: {app: {<<: *server}}\n"
	running, fresh := b.project("running", file), b.project("unborn", file)
	running.plain("up", "-d")
	wantOutput(t, running.try("up", "-d"), 0, "is connected in place, because it already exists")
	wantOutput(t, fresh.try("up", "-d"), 0, "is connected in place", "IPv6")
	for _, name := range []string{"running", "unborn"} {
		if out := b.docker("exec", name+"-app-1", "ip", "-6", "route"); !strings.Contains(out, "default") {
			t.Errorf("project %s has lost IPv6: %s", name, out)
		}
	}
	b.project("four", file+"networks: {default: {enable_ipv6: false}}").compose("up", "-d")
	if !b.isManaged("four_default") {
		t.Error("a network with enable_ipv6: false is not managed")
	}
	restartWith("{}")
	fresh.plain("down")
	wantOutput(t, fresh.with(nil, binary, "docker", "disconnect", "--yes", "unborn_default"), 0)
	fresh.compose("up", "-d")
	if !b.isManaged("unborn_default") {
		t.Error("up does not evaluate the network again after a change of daemon.json")
	}
}

// TestDeletedProjects runs `service forget` for a project that has a managed network, a connected network, and a network
// that a second project uses. It then forgets the second project. Docker 28 comes with compose 5.
func TestDeletedProjects(t *testing.T) {
	t.Parallel()
	b := newMachinePair(t, nodeOptions{docker: newDocker})
	_, gone := b.project("gone", `services: {app: {<<: *server, networks: [default, fixed, lent]}}
networks: {lent: {}, fixed: {ipam: {config: [{subnet: 172.30.9.0/24}]}}}`)
	_, guest := b.project("guest", "services: {app: {<<: *server}}\nnetworks: {default: {name: gone_lent, external: true}}")
	gone.compose("up", "-d")
	guest.compose("up", "-d")
	const forget = "stellar service forget gone"
	wantOutput(b.t, gone.typed(forget), 7, "docker rm gone-app-1")
	wantOutput(b.t, gone.typed("docker compose down; rm compose.yaml"), 0)
	for _, command := range []string{"check", "service ls", "docker ls"} {
		wantOutput(b.t, gone.typed("stellar "+command+" || true"), 0, forget)
	}
	wantOutput(b.t, gone.typed(forget), 0, "keeping the network gone-lent")
	if left := gone.projectNetworks("gone"); len(left) != 1 {
		b.t.Errorf("only the lent network should remain: %v", left)
	}
	wantOutput(b.t, guest.typed("docker compose down; stellar service forget guest; docker network prune -f"), 0)
	if r := gone.typed("stellar service ls; stellar network ls; stellar docker ls"); r.code != 0 || strings.Contains(r.stdout, "gone") {
		b.t.Errorf("the project lingers: %v", r)
	}
	wantOutput(b.t, gone.typed(forget), 4, "has no project gone")
}
