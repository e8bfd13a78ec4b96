//go:build release

package integration

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

const (
	// smallContainers is what each machine of the small cluster runs.
	smallContainers = 10
	// idleServices and idleReplicas size the compose project of the machines with Docker.
	idleServices, idleReplicas = 10, 5
	// idleDockerTime is the period of Go's forced garbage collection, so each process has one.
	idleDockerTime = 2 * time.Minute
)

// idleRelease is the release that the idle CPU is compared with; see baselineRelease.
var idleRelease = release{"6624efa2", 3}

// benchRealisticIdle measures the CPU time of nodes on which nothing happens.
func benchRealisticIdle(b *testing.B, t *table) {
	idleWithContainerd(b, t)
	idleWithDocker(b, t)
}

// idleWithContainerd compares nodes with the same nodes of idleRelease, and with their own containerd. All are
// measured during the same time.
func idleWithContainerd(b *testing.B, t *table) {
	tell("building release %s …", idleRelease.commit)
	current, old := startIdleNodes(b, ""), startIdleNodes(b, idleRelease.build(b))
	var groups [][]int
	for i, n := range current {
		groups = append(groups, n.pids(b), old[i].pids(b), []int{n.containerd.PID()})
	}
	used := idleCPUs(b, time.Duration(scaled(int(idleTime))), groups...)
	for i, what := range []string{"", "only voter of a small cluster: ", "follower at home: "} {
		count, own, release, containerd := len(current[i].endpoints()), used[3*i], used[3*i+1], used[3*i+2]
		t.value(what+"CPU of agent and DNS server, of one core", "%", count, own)
		t.value("  release "+idleRelease.commit, "%", count, release)
		t.value("  its containerd, without the shims", "%", count, containerd)
		t.value("  CPU / release "+idleRelease.commit, "×", count, own/release)
	}
}

// idleWithDocker compares a node with the dockerd and containerd of a machine without Stellar. The node's own
// would flatter the ratio, because they also answer the agent's requests. It measures before and after dockerd has settled.
func idleWithDocker(b *testing.B, t *table) {
	const count = idleServices * idleReplicas
	with, without := startIdleDocker(b)
	fresh := idleCPUs(b, time.Duration(scaled(int(idleTime))), with.pids(b), without.daemonPIDs())
	with.daemon.settle()
	without.daemon.settle()
	used := idleCPUs(b, time.Duration(scaled(int(idleDockerTime))), with.pids(b), without.daemonPIDs(), with.daemonPIDs())
	t.value(fmt.Sprint(count, " Docker containers: CPU of agent and DNS server, of one core"), "%", count, used[0])
	t.value("  dockerd and containerd, without the shims", "%", count, used[1])
	t.value("  the same beside Stellar", "%", count, used[2])
	t.value("  CPU / settled dockerd and containerd", "×", count, used[0]/used[1])
	t.value("  CPU / freshly started dockerd and containerd", "×", count, fresh[0]/fresh[1])
	t.value(fmt.Sprint(count, " Docker containers: VmRSS of agent and DNS server"), "MB", count, totalResidentMB(b, with.pids(b)))
	t.value("  dockerd and containerd, without the shims", "MB", count, totalResidentMB(b, without.daemonPIDs()))
}

// totalResidentMB adds up the resident sets of processes. Pages that two of them share count twice.
func totalResidentMB(b *testing.B, pids []int) (total float64) {
	for _, pid := range pids {
		total += residentMB(b, pid)
	}
	return total
}

// settle brings dockerd into the state that it approaches during a long idle time.
//
// An idle dockerd mostly renews the read deadline of each container's DNS socket. At first each deadline wakes the
// process separately. Deadlines that have once expired together are renewed together, so every delay of the process
// merges some wake-ups. Stopping dockerd for longer than the deadline merges all of them, which gives its lowest CPU usage.
func (d *dockerd) settle() {
	const readDeadline = 2 * time.Second
	stopErr := d.cmd.Process.Signal(syscall.SIGSTOP)
	time.Sleep(readDeadline + time.Second)
	if err := errors.Join(stopErr, d.cmd.Process.Signal(syscall.SIGCONT)); err != nil {
		d.t.Fatal(err)
	}
}

// startIdleDocker returns a node and a machine without Stellar, which both run the same compose project.
func startIdleDocker(b *testing.B) (with, without *node) {
	b.Helper()
	in := newLab(b)
	site := in.newSite(10)
	with = in.newNode(nodeOptions{docker: debianDocker}).atSite(site, 11)
	without = in.newNode(nodeOptions{docker: debianDocker}).atSite(site, 12)
	with.startAgent()
	with.cli("cluster", "init", "--network", "auto")
	with.awaitReady()
	ours, theirs := with.project("idle", ""), without.project("idle", "")
	file := composeServer + "services:\n"
	p := newProgress("services", idleServices)
	for i := range idleServices { // One `up` for all services could exceed a command's timeout.
		file += fmt.Sprintf("  service%d: {<<: *server, scale: %d}\n", i, idleReplicas)
		ours.write("compose.yaml", file)
		ours.compose("up", "-d")
		theirs.write("compose.yaml", file)
		theirs.plain("up", "-d")
		p.done(i)
	}
	if got, want := len(with.endpoints()), idleServices*idleReplicas; got != want {
		b.Fatalf("the node has %d endpoints, want %d", got, want)
	}
	return with, without
}

// daemonPIDs are those of the machine's dockerd and containerd.
func (b *node) daemonPIDs() []int { return []int{b.daemon.cmd.Process.Pid, b.containerd.PID()} }

// startIdleNodes returns a realistic node, and the server and the home machine of a small cluster. Their
// containers are containerd's.
func startIdleNodes(b *testing.B, build string) []*node {
	b.Helper()
	load := realistic
	load.build = build
	large := load.startCluster(b)[0]
	var runs []testx.Run
	load.populate("planning", func(network int, ports []int) {
		labels := networked("network", networkName(network))
		if len(ports) > 0 {
			labels["stellar.io/publish"] = publishLabel(ports)
		}
		runs = append(runs, testx.Run{ID: fmt.Sprint("idle", len(runs)), Labels: labels})
	}, func() {})
	each(b, "containers", len(runs), func(i int) error { return large.containerd.Run(runs[i]) })
	for _, r := range runs {
		large.await(r.ID, "attached")
	}

	in := newLab(b)
	server, home := in.newNode(nodeOptions{build: build}).atPublic(1), in.newNode(nodeOptions{build: build}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	for i := range smallContainers {
		server.start(fmt.Sprint("server", i))
		home.start(fmt.Sprint("home", i))
	}
	return []*node{large, server, home}
}

// pids are those of the node's agent and DNS server.
func (n *node) pids(b *testing.B) []int { return []int{n.agent.Process.Pid, serverPID(b, n)} }

// idleCPUs returns the CPU time that each group of processes uses during d, in percent of one core. It
// waits idleSettle first.
func idleCPUs(b *testing.B, d time.Duration, groups ...[]int) []float64 {
	b.Helper()
	used := make([]float64, len(groups))
	add := func(sign float64) {
		for i, pids := range groups {
			for _, pid := range pids {
				used[i] += sign * cpuTime(b, pid).Seconds()
			}
		}
	}
	pause("settle", min(idleSettle, d))
	add(-1)
	took := pause("idle", d)
	add(1)
	for i := range used {
		used[i] *= 100 / took.Seconds()
	}
	return used
}
