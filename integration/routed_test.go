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

// routedGateway is what containers without a bridge have for a gateway.
const routedGateway = "169.254.1.1"

// startRouted makes a node in routed mode.
func startRouted(t testing.TB) *node {
	t.Helper()
	return startNode(t, nodeOptions{mode: config.ModeRouted})
}

// TestRouted: containers of a node without a bridge have their network's prefix length, reach each other,
// their host and the world, and are reached, under their own addresses.
func TestRouted(t *testing.T) {
	t.Parallel()
	n := startRouted(t)
	a, b := n.start("a"), n.start("b")
	if a.Address != "172.16.0.1" || b.Address != "172.16.0.2" {
		t.Errorf("addresses %s and %s: none is kept for a gateway", a.Address, b.Address)
	}
	for what, want := range map[string]string{
		"ip -4 -o address show eth0": "inet " + a.Address + "/12",
		"ip route":                   "default via " + routedGateway + " dev eth0",
		"ip neigh":                   routedGateway + " dev eth0 lladdr",
	} {
		if out, err := n.exec("a", strings.Fields(what)...); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s in the container lacks %q: %v\n%s", what, want, err, out)
		}
	}
	if out := n.host.Run(t, "ip", "route", "show", "proto", "147"); !strings.Contains(out, a.Address+" dev "+a.HostIfname) || !strings.Contains(out, b.Address+" dev "+b.HostIfname) {
		t.Errorf("routes of the host:\n%s", out)
	}
	if out, err := n.host.Output("ip", "link", "show", "stellar0"); err == nil {
		t.Errorf("a bridge: %s", out)
	}
	n.reaches("a", b.Address)
	n.reaches("b", a.Address)
	n.reaches("a", "192.0.2.1")
	n.reaches("a", "192.0.2.254")
	n.host.Run(t, "ping", "-c", "1", "-w", pingWait, a.Address)
	n.says("status", "mode")
	for command, want := range map[string]string{
		"node ls -o wide": "MODE", "node inspect a": "Mode:       routed", "endpoint inspect a": routedGateway, "ipam ls": "1020",
		"trace a b": a.HostIfname, "route ls": "unreachable",
	} {
		if out, err := n.run(strings.Fields(command)...); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s lacks %q: %v\n%s", command, want, err, out)
		}
	}
	if out := n.cli("route", "ls"); strings.Contains(out, "stellar0") {
		t.Errorf("route ls names a bridge that is not there:\n%s", out)
	}
	n.finds()
	if out, err := n.run("connectivity", "test", "--yes"); err != nil {
		t.Errorf("connectivity test: %v\n%s", err, out)
	}
	// Nothing is lost while the agent is killed, away and back.
	lost := n.pinging("a", b.Address)
	for range 3 {
		_ = n.stopAgent(syscall.SIGKILL)
		n.startAgent()
		n.awaitReady()
		if e := n.await("a", "attached"); e.Address != a.Address || e.HostIfname != a.HostIfname {
			t.Errorf("after a restart %+v, was %+v", e, a)
		} else if e.Ready != "adopted" {
			t.Errorf("after a restart %+v, not adopted", e)
		}
	}
	wantNoLoss(t, "agent killed three times, routed", lost)
	n.checked()
}

// says fails the test unless a command succeeds and its output has the word.
func (n *node) says(command, word string) {
	n.t.Helper()
	if out, err := n.run(strings.Fields(command)...); err != nil || !strings.Contains(out, word) {
		n.t.Errorf("%s lacks %q: %v\n%s", command, word, err, out)
	}
}

// finds waits until `stellar check` finds nothing but what the bed itself is: its agent
// has no unit and its host no limit of neighbours.
func (n *node) finds() {
	n.t.Helper()
	n.eventually("check finds nothing", func() error {
		out, err := n.run("check")
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

func routedDamage(a, b endpoint) []damage {
	return []damage{
		{"host route deleted", b.Address, []string{"ip", "route", "del", a.Address}},
		{"host route of the other deleted", b.Address, []string{"ip", "route", "del", b.Address}},
		{"neighbour wrong", b.Address, []string{"ip", "neigh", "replace", b.Address, "lladdr", "02:00:00:00:00:99", "dev", b.HostIfname, "nud", "permanent"}},
		{"host end down", b.Address, []string{"ip", "link", "set", a.HostIfname, "down"}},
		{"forwarding off", "192.0.2.254", []string{"sysctl", "-qw", "net.ipv4.conf." + a.HostIfname + ".forwarding=0", "net.ipv4.conf.eth0.forwarding=0"}},
		{"rules flushed", "192.0.2.254", []string{"nft", "flush", "ruleset"}},
		{"all routes of ours flushed", b.Address, []string{"ip", "route", "flush", "proto", "147"}},
	}
}

// TestRoutedCleanup takes everything down, and nothing else does.
func TestRoutedCleanup(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{noAgent: true, mode: config.ModeRouted})
	before := n.fingerprint()
	n.startAgent("--init")
	a := n.start("a")
	n.stopAgent(syscall.SIGTERM)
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
	b.stopAgent(syscall.SIGTERM)
	b.mode = ""
	b.startAgent()
	b.join(a, a.token())
	for _, n := range []*node{a, b} {
		n.says("status", "routed")
		n.says("ipam ls", "4094")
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
	b.stopAgent(syscall.SIGTERM)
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
		n.stopAgent(syscall.SIGTERM)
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
	n.says("node inspect a", "bridge")
	for _, id := range []string{"a", "b"} {
		if err := n.containerd.Remove("default", id); err != nil {
			t.Fatal(err)
		}
	}
	n.awaitStatus("mode OK", "routed")
	n.says("node inspect a", "routed")
	n.says("ipam ls", "1022")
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
