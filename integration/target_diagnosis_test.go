//go:build release

package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/bench"
)

// The goals of the diagnostic commands in a healthy cluster of three nodes, and of any command or view in a large cluster.
const (
	traceGoal    = 300 * time.Millisecond
	checkGoal    = 250 * time.Millisecond
	checkAllGoal = 400 * time.Millisecond
	largeGoal    = time.Second
)

// pageCacheTime is the longest time for which the web page's server caches an answer.
const pageCacheTime = 4 * time.Second

// BenchmarkTargetDiagnosis times `stellar trace` and `stellar check` in a healthy cluster of three nodes on one LAN. The
// containers web and db run on different nodes.
func BenchmarkTargetDiagnosis(b *testing.B) {
	b.Run("ctr", func(b *testing.B) {
		nodes := startCluster(b, 3)
		nodes[0].start("web")
		nodes[1].start("db")
		timeDiagnosis(b, nodes, nodes[0].cliCommand)
	})
	b.Run("Docker", func(b *testing.B) {
		const file = composeServer + "services: {web: {<<: *server}, db: {<<: *server}}\n"
		nodes := startClusterOf(b, 3, nodeOptions{docker: debianDocker})
		nodes[0].project("shop", file).compose("up", "-d", "web")
		nodes[1].project("shop", file).compose("up", "-d", "--join", "db")
		timeDiagnosis(b, nodes, func(args ...string) *exec.Cmd { return nodes[0].command("/", binary, args...) })
	})
}

func timeDiagnosis(b *testing.B, nodes []*node, stellar func(args ...string) *exec.Cmd) {
	nodes[0].voters(len(nodes))
	timer := commandTimer{node: nodes[0], stellar: stellar, rounds: 21}
	timer.measure(b, "trace web db", traceGoal)
	timer.measure(b, "check", checkGoal)
	timer.measure(b, "check --all-nodes", checkAllGoal)
}

// BenchmarkTargetLargeCluster times the commands that only read, and the views of the web page, with 50 nodes and 5,000
// containers. All agents share this machine's processors, so a command that asks every node is slower here than on 50
// machines. For that reason `check --all-nodes` is left out.
func BenchmarkTargetLargeCluster(b *testing.B) {
	first := startLargeCluster(b, 50, 100)
	timer := commandTimer{node: first, stellar: first.cliCommand, rounds: 5}
	for _, line := range []string{
		"status", "ps", "ps --all-nodes", "node ls", "raft peers", "service ls", "network ls", "port ls",
		"port ls --public", "route ls", "dns ls", "ipam ls", "ipam check", "trace web0 db", "check",
	} {
		timer.measure(b, line, largeGoal)
	}
	for _, view := range []string{
		"summary", "overview", "topology", "machines", "services", "networks", "names", "ports", "map", "endpoints", "routes",
	} {
		time.Sleep(pageCacheTime)
		start := time.Now()
		if err := first.readPage(view, new(any)); err != nil {
			b.Fatal(err)
		}
		bench.Check(b, "the web page's "+view, ms(time.Since(start)), "ms", bench.Limit{Goal: ms(largeGoal), Less: true})
	}
}

// startLargeCluster returns the first node of a new cluster. That node runs real replicas of ten services, and the second
// node runs the container db. All other containers are network namespaces without a process.
func startLargeCluster(b *testing.B, size, containersEach int) *node {
	nodes := newNodes(b, size, nodeOptions{config: webConfig})
	first, others := nodes[0], nodes[1:]
	for i, n := range others {
		n.name = fmt.Sprint("node", i+2) // The letters do not suffice.
	}
	tell("%d nodes …", size)
	form(nodes)
	tell("%d containers …", size*containersEach)
	var attaching errgroup.Group
	for _, n := range others {
		attaching.Go(func() error { return n.attachNamespaces(containersEach) })
	}
	if err := attaching.Wait(); err != nil {
		b.Fatal(err)
	}
	for i := range containersEach {
		first.start(fmt.Sprint("web", i), "service", fmt.Sprint("app", i%10))
	}
	others[0].start("db")
	return first
}

// attachNamespaces attaches new network namespaces with host names, as CNI's ADD does. They end with the benchmark.
func (n *node) attachNamespaces(count int) error {
	for i := range count {
		namespace, err := nsx.New()
		if err != nil {
			return err
		}
		n.t.Cleanup(func() { _ = namespace.Close() }) // A namespace has no data to flush.
		name, path := fmt.Sprintf("%s-%d", n.name, i), fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), namespace.Fd())
		attachment := api.Attachment{Network: "bench", ContainerID: name, Ifname: "eth0", NetNS: path}
		if err := n.ask(func(ctx context.Context, c *client.Client) error {
			_, err := c.AddAttachment(ctx, api.AttachmentSpec{Attachment: attachment, Hostname: name})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// cliCommand prepares a `stellar` command for the node's agent.
func (n *node) cliCommand(args ...string) *exec.Cmd {
	socket := "unix://" + filepath.Join(n.dir, "run", "stellar.sock")
	return exec.CommandContext(n.t.Context(), binary, append([]string{"-a", socket}, args...)...)
}

// commandTimer times whole `stellar` commands on one node.
type commandTimer struct {
	node    *node
	stellar func(args ...string) *exec.Cmd
	rounds  int
}

// measure reports the median time of a command that succeeds, and the mean CPU time that it costs the node's agent.
func (c commandTimer) measure(b *testing.B, line string, goal time.Duration) {
	b.Helper()
	run := func() error {
		if out, err := c.stellar(strings.Fields(line)...).CombinedOutput(); err != nil {
			return fmt.Errorf("stellar %s: %w: %s", line, err, out)
		}
		return nil
	}
	c.node.eventually("the cluster is healthy", run)
	var took samples
	before := cpuTime(b, c.node.agent.Process.Pid)
	for range c.rounds {
		time.Sleep(restAfterCommand)
		start := time.Now()
		if err := run(); err != nil {
			b.Fatal(err)
		}
		took.add(time.Since(start))
	}
	cpu := (cpuTime(b, c.node.agent.Process.Pid) - before) / time.Duration(c.rounds)
	bench.Check(b, "stellar "+line, took.quantile(0.5), "ms", bench.Limit{Goal: ms(goal), Less: true})
	bench.Time(b, "  CPU of the node's agent", cpu)
}
