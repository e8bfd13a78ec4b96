//go:build release

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

const (
	commandBurst = 16 // commands that run at once
	// After a command or a burst, the machine rests, so that one set-up's deferred work does not slow the next set-up.
	restAfterCommand, restAfterBurst = 100 * time.Millisecond, 1100 * time.Millisecond
	// leastAdded is the resolution of an added time, in ms. A smaller difference of two medians is noise.
	leastAdded = 1.0
)

// ctrBridge is the network of `ctr run --cni`. It has no masquerading, which would make the plugin much slower.
const ctrBridge = `{"cniVersion": "1.0.0", "name": "bench", "plugins": [{"type": "bridge", "bridge": "cnibench0", "isGateway": true,
	"ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/16"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}`

// containerClient is a program that runs containers on one node of a cluster.
type containerClient struct {
	name string
	node *node
	// run prepares `run --rm` of busybox with a container ID that has not been used.
	run func(id string, flags []string, program ...string) *exec.Cmd
	// The flags for no network, for the label, and for the client's usual bridge.
	none, label, bridge []string
	rounds, burstRounds int

	started int // containers so far
}

// benchCommands times whole `run --rm … true` commands without a network, with the label, and with the client's bridge.
// The commands run on a follower in a cluster of three voters, with the default configuration.
func benchCommands(b *testing.B, t *table) {
	const label = "stellar.io/network=true"
	n := startCNIFollower(b)
	ctr := containerClient{
		name: "ctr", node: n, label: []string{"--label", label}, bridge: []string{"--cni"}, rounds: 100, burstRounds: 15,
		run: func(id string, flags []string, program ...string) *exec.Cmd {
			run := []string{"--address", n.containerd.Address, "run", "--rm"}
			return n.command("/", n.containerd.CtrPath(), slices.Concat(run, flags, []string{testx.BusyboxName, id}, program)...)
		},
	}
	ctr.measure(b, t)
	ctr.compareBusyHost(b, t)
	nerdctl := containerClient{
		name: "nerdctl", node: n, none: []string{"--net", "none"}, label: []string{"--net", "none", "--label", label},
		bridge: []string{"--net", "bridge"}, rounds: 40, burstRounds: 7,
		run: func(_ string, flags []string, program ...string) *exec.Cmd { // nerdctl chooses the container's ID itself.
			return n.command("/", n.engineClient(), slices.Concat([]string{"run", "--rm"}, flags, []string{testx.BusyboxName}, program)...)
		},
	}
	nerdctl.measure(b, t)
}

// startCNIFollower forms a cluster of three, and returns a follower that has ctr, nerdctl and CNI's plugins.
func startCNIFollower(b *testing.B) *node {
	lan := testx.NewLAN(b, 3)
	var nodes []*node
	for i := range lan.Hosts {
		nodes = append(nodes, newNode(b, lan, i, nodeOptions{nerdctl: true}))
	}
	form(nodes)
	nodes[0].voters(len(nodes))
	_, followers := leaderIn(b, nodes, nodes[0])
	follower := followers[0]
	// nerdctl also needs the plugin tuning, which comes from the distribution.
	const install = `mkdir -p /etc/cni/net.d /opt/cni/bin
		ln -s "$0"/* /usr/lib/cni/tuning /opt/cni/bin
		echo "$1" >/etc/cni/net.d/10-bench.conflist`
	plugins, err := filepath.Abs(testx.CNITools(b))
	if err != nil {
		b.Fatal(err)
	}
	if r := follower.output(follower.command("/", "sh", "-ec", install, plugins, ctrBridge)); r.code != 0 {
		b.Fatalf("install CNI's plugins: %v", r)
	}
	return follower
}

func (c *containerClient) measure(b *testing.B, t *table) {
	c.checkNetworks(b)
	c.compare(b, t, "one", 1, c.rounds, restAfterCommand)
	c.compare(b, t, fmt.Sprint(commandBurst, " at once"), commandBurst, c.burstRounds, restAfterBurst)
}

// checkNetworks requires that the flags give a container what they stand for. It also warms the caches.
func (c *containerClient) checkNetworks(b *testing.B) {
	for i, flags := range [][]string{c.none, c.label, c.bridge} {
		out, err := c.run(c.nextID(), flags, "ip", "route").CombinedOutput()
		if hasRoute := strings.Contains(string(out), "default via"); err != nil || hasRoute != (i > 0) {
			b.Fatalf("%s run %v: %v: unexpected routes or error: %s", c.name, flags, err, out)
		}
	}
}

func (c *containerClient) nextID() string {
	c.started++
	return fmt.Sprintf("bench-%d-%d", os.Getpid(), c.started)
}

// compare times the three set-ups in turns, and adds their rows.
func (c *containerClient) compare(b *testing.B, t *table, how string, burst, rounds int, rest time.Duration) {
	var cpu [3]samples // of the agent, for one container
	side := func(i int, flags []string) func() float64 {
		return func() float64 {
			before := cpuTime(b, c.node.agent.Process.Pid)
			took := c.timeBurst(b, flags, burst)
			time.Sleep(rest)
			cpu[i].add((cpuTime(b, c.node.agent.Process.Pid) - before) / time.Duration(burst))
			return ms(took)
		}
	}
	what, inTimeBefore := c.name+", "+how, c.attachedInTime(b)
	took := alternate(what, scaled(rounds), side(0, c.none), side(1, c.label), side(2, c.bridge))
	added := func(i int) float64 { return max(took[i].quantile(0.5)-took[0].quantile(0.5), leastAdded) }
	labelled := len(took[1]) * burst

	t.spread(what, "ms", took[0])
	t.spread("  with the label", "ms", took[1])
	t.spread("  with the bridge", "ms", took[2])
	t.value("  the bridge's added time / the label's", "×", len(took[0]), added(2)/added(1))
	t.value("  labelled containers whose network was ready in time", "%", labelled, percentOf(c.attachedInTime(b)-inTimeBefore, labelled))
	t.spread("  CPU of the agent for an unlabelled container", "ms", cpu[0])
	t.spread("  CPU of the agent for a labelled container", "ms", cpu[1])
}

// timeBurst starts some commands at once, and returns the time until the last one has ended.
func (c *containerClient) timeBurst(b *testing.B, flags []string, count int) time.Duration {
	var commands []*exec.Cmd
	for range count {
		commands = append(commands, c.run(c.nextID(), flags, "true"))
	}
	var running sync.WaitGroup
	start := time.Now()
	for _, cmd := range commands {
		running.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				b.Errorf("%s run %v: %v: %s", c.name, flags, err, out)
			}
		})
	}
	running.Wait()
	return time.Since(start)
}

var inTimePattern = regexp.MustCompile(`msg="endpoint attached".* grade=(held|early|sync) `)

// attachedInTime counts the agent's attaches that were complete before the container's program started.
func (c *containerClient) attachedInTime(b *testing.B) int {
	log, err := os.ReadFile(c.node.log)
	if err != nil {
		b.Fatal(err)
	}
	return len(inTimePattern.FindAll(log, -1))
}

// voters waits until so many nodes vote, as n says.
func (n *node) voters(count int) {
	n.t.Helper()
	n.eventually(fmt.Sprint(count, " nodes vote"), func() error {
		out, err := n.run("raft", "peers", "-o", "json")
		if err != nil {
			return err
		}
		if strings.Count(out, `"voter": true`) != count {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}
