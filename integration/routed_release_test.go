//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// TestMixedModes: two nodes without a bridge and one with: whoever reaches whom does not
// depend on it, and an address that is a gateway on one node is a container's on another.
func TestMixedModes(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	var nodes []*node
	for i, mode := range []string{config.ModeRouted, config.ModeRouted, config.ModeBridge} {
		nodes = append(nodes, newNode(t, lan, i, nodeOptions{mode: mode}))
	}
	nodes[0].startAgent("--init")
	nodes[0].awaitReady()
	for _, n := range nodes[1:] {
		n.startAgent()
		n.join(nodes[0], nodes[0].token())
	}
	var eps []endpoint
	for i, n := range nodes {
		n.routed(nodes...)
		first := 1
		if n.mode == config.ModeBridge {
			first = 2
		}
		for k := range 2 {
			e := n.start(fmt.Sprintf("%s%d", n.name, k+1))
			if want := fmt.Sprintf("172.16.%d.%d", 4*i, first+k); e.Address != want {
				t.Errorf("%s has %s, want %s", e.Container, e.Address, want)
			}
			eps = append(eps, e)
		}
	}
	for i := range eps {
		for j := range eps {
			if i != j && (i%2 == 0 || i/2 == j/2) {
				nodes[i/2].reaches(eps[i].Container, eps[j].Address)
			}
		}
	}
	for i, n := range nodes {
		for _, e := range eps {
			n.host.Run(t, "ping", "-c", "1", "-w", pingWait, e.Address)
		}
		if out, err := n.run("trace", eps[2*i].Container, eps[(2*i+2)%6].Container); err != nil {
			t.Errorf("trace: %v\n%s", err, out)
		}
		n.finds()
	}
	out := nodes[2].cli("node", "ls", "-o", "wide")
	if strings.Count(out, "routed") != 2 || strings.Count(out, "bridge") != 1 {
		t.Errorf("node ls:\n%s", out)
	}
	if out, err := nodes[0].run("connectivity", "test", "--yes"); err != nil {
		t.Errorf("connectivity test: %v\n%s", err, out)
	}
	sameState(t, nodes)
	lost := nodes[0].pinging(eps[0].Container, eps[4].Address)
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.startAgent()
	}
	for _, n := range nodes {
		n.awaitReady()
	}
	wantNoLoss(t, "all agents killed, mixed modes", lost)
}

// TestRoutedRepair is TestRepair for a node without a bridge.
func TestRoutedRepair(t *testing.T) {
	t.Parallel()
	n := startRouted(t)
	a, b := n.start("a"), n.start("b")
	for _, d := range routedDamage(a, b) {
		n.repairs(d)
	}
	n.repairsMAC("a", b.Address)
	if out := n.cli("events"); !strings.Contains(out, "repair") {
		t.Errorf("no repair among the events:\n%s", out)
	}
}

// TestNetworksInEachMode is TestNetworks on one link, with all nodes in one mode.
func TestNetworksInEachMode(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"bridge", "routed"} {
		t.Run(mode, func(t *testing.T) { testNetworks(t, startClusterOf(t, 3, nodeOptions{mode: mode})) })
	}
}

// TestResolvFirstRouted is TestResolvFirst for a node without a bridge.
func TestResolvFirstRouted(t *testing.T) {
	t.Parallel()
	resolvFirst(t, config.ModeRouted)
}

// TestRoutedCleanup takes everything down, and nothing else does.
func TestRoutedCleanup(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{noAgent: true, mode: config.ModeRouted})
	before := n.fingerprint()
	n.startAgent("--init")
	a := n.start("a")
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	n.host.Run(t, "ping", "-c", "1", "-w", pingWait, a.Address)
	for range 2 {
		n.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", n.dir+"/data", "--run-dir", n.dir+"/run")
	}
	if after := n.fingerprint(); after != before {
		t.Errorf("left behind:\n%s\nbefore:\n%s", after, before)
	}
	n.startAgent() // the next agent attaches again what still runs
	if e := n.await("a", "attached"); e.Address != a.Address {
		t.Errorf("address %s, want %s", e.Address, a.Address)
	}
	n.reaches("a", "192.0.2.254")
}

// TestLargeSubnets: in 10.0.0.0/8 with subnets of /20 a node has 4,094 addresses for
// containers, which no bridge has ports for.
func TestLargeSubnets(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{mode: config.ModeBridge})
	large := []string{"cluster", "init", "--network", "10.0.0.0/8", "--subnet-prefix", "20"}
	refused := func(err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "/22") || !strings.Contains(err.Error(), "stellar agent config set mode routed") {
			t.Errorf("a bridge is to serve a /20: %v", err)
		}
	}
	b.startAgent()
	_, err := b.run(large...)
	refused(err)
	a.startAgent()
	a.cli(large...)
	a.awaitReady()
	_, err = b.tryJoin(a, a.token())
	refused(err)
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.mode = ""
	b.startAgent()
	b.join(a, a.token())
	for _, n := range []*node{a, b} {
		n.cliSays("status", "routed")
		n.cliSays("ipam ls", "4094")
	}
	ea, eb := a.start("a1"), b.start("b1")
	if ea.Address != "10.0.0.1" || eb.Address != "10.0.16.1" {
		t.Errorf("addresses %s and %s", ea.Address, eb.Address)
	}
	a.eventually("a reaches b", func() error {
		_, err := a.exec("a1", "ping", "-c", "1", "-W", "1", eb.Address)
		return err
	})
	b.reaches("b1", ea.Address)
	// Configured otherwise later: it stays what it is, and says so.
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.mode, b.mayLog = config.ModeBridge, "level=ERROR"
	b.startAgent()
	b.awaitStatus("mode ERR", "routed", "stellar agent config set mode routed")
	b.reaches("b1", ea.Address)
}

// TestModeChange: a node changes its mode when no address is in use, and until then goes
// on as it is; there and back.
func TestModeChange(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{flags: []string{"--config", writeConfig(t, `cool-down = "2s"`)}, mode: config.ModeBridge})
	a := n.start("a")
	restart := func(mode string) {
		t.Helper()
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		n.mode = mode
		n.startAgent()
	}
	restart(config.ModeRouted)
	n.awaitStatus("mode ERR", "1 address in use", "node drain")
	if e := n.await("a", "attached"); e.Address != a.Address || e.Ready != "adopted" {
		t.Errorf("it was not left alone: %+v", e)
	}
	b := n.start("b")
	n.reaches("b", a.Address)
	n.reaches("a", b.Address)
	n.reaches("a", "172.16.0.1")
	n.cliSays("node inspect a", "bridge")
	for _, id := range []string{"a", "b"} {
		if err := n.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
	}
	n.awaitStatus("mode OK", "routed")
	n.cliSays("node inspect a", "routed")
	n.cliSays("ipam ls", "1022")
	if out, err := n.host.Output("ip", "link", "show", "stellar0"); err == nil {
		t.Errorf("the bridge is still there: %s", out)
	}
	// All 1,022 come before any a second time; the gateway's is one of them now.
	if e := n.start("c", "ip", "172.16.0.1"); e.Address != "172.16.0.1" {
		t.Errorf("address %s", e.Address)
	}
	n.reaches("c", "192.0.2.254")
	n.finds()

	restart(config.ModeBridge)
	n.awaitStatus("mode ERR", "1 address in use")
	n.reaches("c", "192.0.2.254")
	if err := n.containerd.Remove("default", "c"); err != nil {
		t.Fatal(err)
	}
	n.awaitStatus("mode OK", "bridge")
	n.runContainer(testx.Run{ID: "d", Labels: networked("ip", "172.16.0.1")})
	if e := n.await("d", "rejected"); !strings.Contains(e.Reason, "reserved") {
		t.Errorf("the gateway's address: %+v", e)
	}
	wantOnly(t, n.checkReport(), "endpoint", "default/d")
	if err := n.containerd.Remove("default", "d"); err != nil {
		t.Fatal(err)
	}
	e := n.start("e")
	n.reaches("e", "172.16.0.1")
	n.reaches("e", "192.0.2.254")
	if e.Address == "172.16.0.1" {
		t.Errorf("%+v", e)
	}
	n.finds()
	n.checked()
}

// TestCNIRouted: what a CNI client gets from a node without a bridge.
func TestCNIRouted(t *testing.T) {
	t.Parallel()
	n := startRouted(t)
	b := newCNIBed(n)
	must := func(args ...string) string {
		t.Helper()
		out, err := b.cnitool(args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, n.tail())
		}
		return out
	}
	pod := testx.NewNetNS(t)
	out := must("add", "stellar", pod.Path)
	for _, want := range []string{`"address": "172.16.0.1/32"`, `"gateway": "` + routedGateway + `"`, `"0.0.0.0/0"`, `"gw": "` + routedGateway + `"`} {
		if !strings.Contains(out, want) {
			t.Errorf("ADD lacks %s: %s", want, out)
		}
	}
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "192.0.2.254")
	must("check", "stellar", pod.Path)
	other := n.start("other")
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, other.Address)
	_ = n.stopAgent(syscall.SIGKILL)
	n.startAgent()
	must("check", "stellar", pod.Path)
	must("del", "stellar", pod.Path)
	if out, err := pod.Output("ip", "link", "show", "eth0"); err == nil {
		t.Errorf("after DEL: %s", out)
	}
	n.eventually("its route is gone", func() error {
		if out := n.host.Run(t, "ip", "route", "show", "172.16.0.1"); out != "" {
			return errors.New(out)
		}
		return nil
	})
	n.runContainer(testx.Run{ID: "web", Through: b.through(), Flags: []string{"--cni"}})
	if e := n.await("web", "attached"); e.Source != "cni" || e.Ready != "sync" {
		t.Errorf("endpoint %+v", e)
	}
	n.reaches("web", other.Address)
}
