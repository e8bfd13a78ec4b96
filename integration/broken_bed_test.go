package integration

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/wait"
)

// brokenCluster is what testdata/broken/README.md describes.
type brokenCluster struct {
	t      *testing.T
	lan    *testx.LAN
	nodes  map[string]*node
	eps    map[string]endpoint // by container
	builds map[string]string
	mode   string
	// hostMACs are the hardware addresses of the hosts' ends, by container.
	hostMACs map[string]string
	pids     map[string]int // by container
	ipv6     bool
	// closed are the probes that the bed never lets pass.
	closed []broken.Probe
	// deadContainerd has the nodes whose containerd a set-up has killed.
	deadContainerd map[string]bool
	stopFirewalld  func()                // nil unless a set-up has started firewalld
	firewalls      map[string]*firewalls // by node; only those that the present set-up has installed
	// changes has what the fixes of the present set-up have changed on the hosts, in their order.
	changes []hostChange

	// Only the Docker bed has these.
	docker   map[string]*node  // by node
	workDirs map[string]string // by node
	home     *lanSite
	// redialled says that the home has another public address than at first.
	redialled bool
	// pristine has the objects of Docker and Stellar on each machine before the first set-up.
	pristine map[string]string
}

func emptyBrokenCluster(t *testing.T, lan *testx.LAN) *brokenCluster {
	return &brokenCluster{
		t: t, lan: lan, nodes: map[string]*node{}, eps: map[string]endpoint{}, builds: map[string]string{}, hostMACs: map[string]string{},
		pids: map[string]int{}, deadContainerd: map[string]bool{}, workDirs: map[string]string{}, firewalls: map[string]*firewalls{},
	}
}

// brokenDisk is the size of the file systems of the data directories.
const brokenDisk = "192m"

// newBrokenCluster starts the kind of cluster that a set-up needs, and waits until it is healthy.
func newBrokenCluster(t *testing.T, s broken.Setup) (b *brokenCluster) {
	t.Helper()
	switch s.Bed {
	case broken.DockerBed:
		b = newBrokenDockerPair(t, s.NewDocker)
	case broken.SingleBed:
		b = newBrokenNode(t, s.Containers)
	default:
		b = newBrokenLAN(t, s.Mode, s.IPv6)
	}
	b.healthy(t)
	if s.Bed == "" {
		b.allNodes(t)
	}
	return b
}

// lendTo makes the cluster and its nodes report to a set-up's subtest, until that ends.
func (b *brokenCluster) lendTo(t *testing.T) {
	reportTo := func(t *testing.T) {
		b.t = t
		for _, n := range b.nodes {
			n.t = t
		}
	}
	owner := b.t
	reportTo(t)
	t.Cleanup(func() { reportTo(owner) })
}

// prepare adds what a set-up needs, and leaves the cluster healthy.
func (b *brokenCluster) prepare(t *testing.T, s broken.Setup) {
	t.Helper()
	if s.Bed == broken.DockerBed {
		b.prepareDocker(t, s)
	}
	if strings.Contains(s.Break, "$CLOCK") { // That needs another build of the agent, which the node then keeps.
		n := b.nodes[s.On]
		n.clock(buildShifted(t))
		b.builds[n.name] = n.build
		b.restart(t, n.name, "stellar")
		b.healthy(t)
	}
}

// newBrokenLAN starts three nodes on a LAN.
func newBrokenLAN(t *testing.T, mode string, ipv6 bool) *brokenCluster {
	t.Helper()
	b := emptyBrokenCluster(t, testx.NewLAN(t, 3))
	b.mode, b.ipv6, b.closed = mode, ipv6, lanClosed
	b.lan.Outside.Run(t, "ip", "address", "add", outsideIPv4+"/32", "dev", "lo")
	create := newNode
	if ipv6 {
		create = newSiteNode
		connectLANIPv6(t, b.lan)
	}
	for i := range 3 {
		b.add(create(t, b.lan, i, nodeOptions{mode: mode, config: "# A fix may add settings here.\n"}))
	}
	a := b.nodes["a"]
	a.startAgent("--init")
	a.awaitReady()
	if ipv6 {
		a.cli("cluster", "set", "ipv6-prefix="+clusterPrefix.String())
		a.cli("cluster", "set", "ipv6=on", "--yes")
	}
	// The only voter cannot lose its quorum during these changes.
	a.cli("network", "create", "other")
	a.cli("network", "allow", "default", "other", "--port", "tcp/81")
	for _, name := range []string{"b", "c"} {
		b.nodes[name].startAgent()
		b.nodes[name].join(a, a.token())
	}
	for _, id := range []string{"a1", "a2", "b1", "c1"} {
		b.start(id)
	}
	b.start("b2", "network", "other")
	for _, n := range b.nodes {
		n.routed(a, b.nodes["b"], b.nodes["c"])
	}
	awaitVoters(t, []*node{a, b.nodes["b"], b.nodes["c"]})
	b.addBystanders()
	b.awaitOpen(t, "in the healthy bed", lanOpen)
	b.awaitClosed(t, "in the healthy bed", nil)
	return b
}

// start starts a container on the node with which its name begins. It serves the ports 80 and 81.
func (b *brokenCluster) start(id string, labels ...string) {
	b.t.Helper()
	n := b.nodes[id[:1]]
	b.eps[id], b.pids[id] = n.start(id, labels...), n.pidOf(id)
	b.hostMACs[id] = strings.Fields(n.host.Run(b.t, "ip", "-br", "link", "show", b.eps[id].HostIfname))[2]
	b.listen(id, 80, 81)
}

// addBystanders adds the hosts' own services, the web server on the internet, and the stranger.
func (b *brokenCluster) addBystanders() {
	b.t.Helper()
	for name := range b.nodes {
		b.listen(name, hostPorts...)
	}
	b.listen(stranger, 80)
	via := map[string]string{}
	for id := range b.eps {
		container, containerErr := b.addresses(id)
		node, nodeErr := b.addresses(id[:1])
		if err := errors.Join(containerErr, nodeErr); err != nil {
			b.t.Fatal(err)
		}
		via[container[0]] = node[0]
	}
	if b.ipv6 {
		b.addStranger(strangerIPv6, via)
	} else {
		b.addStranger(strangerIPv4, via)
	}
}

// newBrokenNode is one node with containers a1, a2 and more.
func newBrokenNode(t *testing.T, more int) *brokenCluster {
	t.Helper()
	b := emptyBrokenCluster(t, testx.NewLAN(t, 1))
	n := b.add(newNode(t, b.lan, 0, nodeOptions{}))
	n.startAgent()
	if more > 0 {
		n.cli("cluster", "init", "--network", "192.168.0.0/24", "--subnet-prefix", "28")
	} else {
		n.cli("cluster", "init", "--network", testRange)
	}
	n.awaitReady()
	for i := range 2 + more {
		b.start(fmt.Sprintf("a%d", i+1))
	}
	return b
}

// add gives a node that has no agent yet a small file system for its data, and a
// directory in which network managers are looked for.
func (b *brokenCluster) add(n *node) *node {
	b.t.Helper()
	data := filepath.Join(n.dir, "data")
	for _, dir := range []string{data, n.root()} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			b.t.Fatal(err)
		}
	}
	if err := syscall.Mount("tmpfs", data, "tmpfs", 0, "mode=0700,size="+brokenDisk); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		_ = n.stopAgent(syscall.SIGTERM)
		if err := syscall.Unmount(data, syscall.MNT_DETACH); err != nil {
			b.t.Logf("unmount %s: %v", data, err)
		}
	})
	n.agentEnv = []string{"STELLAR_CHECK_ROOT=" + n.root()}
	n.mayLog = "level=ERROR" // a broken node may complain
	b.nodes[n.name] = n
	b.install(n, "stellar", binary)
	return n
}

// configFile returns the path of the agent's configuration file. The node must have one.
func (n *node) configFile() string {
	i := slices.Index(n.flags, "--config")
	if i < 0 {
		n.t.Fatalf("node %s has no configuration file", n.name)
	}
	return n.flags[i+1]
}

func (n *node) root() string { return filepath.Join(n.dir, "root") }

// wreck sets a broken set-up up.
func (b *brokenCluster) wreck(t *testing.T, s broken.Setup) {
	t.Helper()
	for _, name := range slices.Concat(s.Stop, s.Restart) {
		_ = b.nodes[name].stopAgent(syscall.SIGKILL)
	}
	for _, name := range s.Pause {
		_ = b.nodes[name].agent.Process.Signal(syscall.SIGSTOP)
	}
	for _, name := range s.Containerd {
		if err := b.nodes[name].containerd.Kill9(); err != nil {
			t.Fatal(err)
		}
		b.deadContainerd[name] = true
	}
	for name, program := range s.Wrap {
		n := b.nodes[name]
		_ = n.stopAgent(syscall.SIGKILL)
		n.build = filepath.Join(n.dir, "wrapped")
		if err := os.WriteFile(n.build, []byte(fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", program, cmp.Or(b.builds[name], binary))), 0o700); err != nil {
			t.Fatal(err)
		}
		n.startAgent()
		n.awaitReady()
	}
	b.awaitLeaderWithout(t, slices.Concat(s.Stop, s.Restart, s.Pause))
	if s.Firewall != "" {
		b.installFirewalls(b.nodes[s.On], s.Firewall)
	}
	b.mustRun(t, s.On, s.Break)
	for _, name := range s.Restart {
		b.nodes[name].launch()
	}
	if s.Redial != 0 {
		b.redial(s.Redial)
	}
}

// renewFault breaks the bed again if the agent may have repaired the set-up's fault in the meantime.
func (b *brokenCluster) renewFault(t *testing.T, s broken.Setup) {
	t.Helper()
	if s.Heals {
		b.mustRun(t, s.On, s.Break)
	}
}

// awaitLeaderWithout waits until the other nodes have a leader among themselves, if they are a
// quorum. `stellar wait leader` would accept a dead leader until the heartbeat timeout.
func (b *brokenCluster) awaitLeaderWithout(t *testing.T, away []string) {
	t.Helper()
	var running []*node
	for name, n := range b.nodes {
		if !slices.Contains(away, name) {
			running = append(running, n)
		}
	}
	if 2*len(running) <= len(b.nodes) {
		return
	}
	for _, n := range running {
		leaderIn(t, running, n)
	}
}

// mend undoes a set-up and waits until no node finds anything any more.
func (b *brokenCluster) mend(t *testing.T, s broken.Setup) {
	t.Helper()
	clear(b.firewalls)
	b.changes = nil
	if s.Bed == broken.DockerBed {
		b.mustRun(t, s.On, s.Undo)
		b.resetDocker(t)
		return
	}
	if b.stopFirewalld != nil {
		b.stopFirewalld()
		b.stopFirewalld = nil
	}
	b.mustRun(t, s.On, s.Undo)
	for _, name := range s.Pause {
		_ = b.nodes[name].agent.Process.Signal(syscall.SIGCONT)
	}
	for name := range b.deadContainerd {
		if err := b.nodes[name].containerd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	clear(b.deadContainerd)
	for _, name := range s.Restart {
		_ = b.nodes[name].stopAgent(syscall.SIGKILL)
	}
	again := slices.Concat(s.Stop, s.Restart)
	for name := range s.Wrap {
		_ = b.nodes[name].stopAgent(syscall.SIGKILL)
		b.nodes[name].build = b.builds[name]
		again = append(again, name)
	}
	for _, name := range again {
		if b.nodes[name].agent == nil { // The fix may have started it.
			b.nodes[name].startAgent()
		}
	}
	b.healthy(t)
	b.awaitNoForwardRules(t)
	for _, name := range again { // the next set-up may break what is set up last
		b.nodes[name].routed(b.nodes["a"], b.nodes["b"], b.nodes["c"])
		for id := range b.eps {
			if id[:1] == name { // adopted, and with it what was changed in it put right
				b.nodes[name].await(id, "attached")
			}
		}
	}
}

// awaitNoForwardRules waits until the agents have deleted the exceptions that they added to a
// set-up's firewall. Those would let packets through the next set-up's.
func (b *brokenCluster) awaitNoForwardRules(t *testing.T) {
	t.Helper()
	for _, n := range b.nodes {
		wait.Until(t, n.name+" deletes the chain STELLAR", func() error {
			if rules := n.host.Run(t, "sh", "-ec", "iptables-save; ip6tables-save"); strings.Contains(rules, "-j STELLAR") {
				return errors.New(rules)
			}
			return nil
		})
	}
}

// healthy waits until no node finds anything.
func (b *brokenCluster) healthy(t *testing.T) {
	t.Helper()
	var wg sync.WaitGroup
	var restless atomic.Bool
	for _, n := range b.nodes {
		wg.Go(func() {
			err := wait.Poll(func() error {
				found, err := b.check(n)
				if err == nil && len(found) > 0 {
					return errors.New(findingsText(found))
				}
				return err
			})
			if err != nil {
				t.Errorf("%s does not come to rest: %v", n.name, err)
				restless.Store(true)
			}
		})
	}
	wg.Wait()
	if restless.Load() {
		for _, n := range b.nodes {
			n.dump()
		}
		t.FailNow()
	}
}

func findingsText(found []api.CheckFinding) string {
	var out strings.Builder
	for _, f := range found {
		fmt.Fprintf(&out, "\n  %s %s %s: %s [%s]", f.Severity, f.Code, f.Subject, f.Message, f.Mend)
	}
	return out.String()
}
