//go:build release

package integration

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"
)

const (
	// idleServices and idleReplicas size the compose project of the machines with Docker.
	idleServices, idleReplicas = 10, 5
	// idleSettle covers the work that follows the last container's start: the hold expects further
	// ones for 3 s, and a full audit is due within 10 s.
	idleSettle = 12 * time.Second
	idleTime   = 60 * time.Second
	// idleDockerTime is the period of Go's forced garbage collection, so each process has one.
	idleDockerTime = 2 * time.Minute
)

// benchIdle compares a node with the dockerd and containerd of a machine without Stellar. The node's own
// would flatter the ratio, because they also answer the agent's requests. It measures before and after dockerd has settled.
func benchIdle(b *testing.B, t *table) {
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
