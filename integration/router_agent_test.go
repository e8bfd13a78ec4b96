package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// newRouter is an agent for the router between two switches. It is not started.
func newRouter(t testing.TB, host *testx.NetNS) *node {
	t.Helper()
	dir, err := os.MkdirTemp("", "stl")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	n := &node{t: t, name: "gw", host: host, dir: dir, flags: []string{"--router"}, log: filepath.Join(dir, "agent.log")}
	t.Cleanup(func() {
		n.stopAgent(syscall.SIGTERM)
		if t.Failed() {
			n.dump()
		}
		n.checkLog()
	})
	return n
}

// TestRouterAgent: an agent on the router joins with a token like any node, has the route to each
// subnet in a moment, and nothing is lost when it is killed and comes back.
func TestRouterAgent(t *testing.T) {
	t.Parallel()
	s := testx.NewSwitches(t, 3)
	s.Router.Run(t, "ip", "route", "add", "172.30.0.0/16", "via", "192.168.1.200") // somebody else's
	nodes := startSwitches(t, s)
	a, b := nodes[0], nodes[1]
	gw := newRouter(t, s.Router)
	gw.startAgent()
	gw.refuses(7, "infrastructure router", "cluster", "init")
	token := a.token()
	joined, err := gw.tryJoin(a, token, "-o", "json")
	if err != nil {
		t.Fatal(err)
	}
	gw.awaitReady()
	gw.wantChanged(false, "cluster", "join", a.address(), "--token-file", writeConfig(t, token))
	ea, eb := a.start("ca"), b.start("cb")
	a.firstReply("ca", eb.Address)
	want := "172.16.0.0/22 via 192.168.1.11 dev eth1 blackhole 172.16.0.0/12 metric 4294967295 172.16.4.0/22 via 192.168.2.12 dev eth2 172.16.8.0/22 via 192.168.1.13 dev eth1"
	got := func() string {
		return strings.Join(strings.Fields(s.Router.Run(t, "ip", "-4", "route", "show", "proto", "147")), " ")
	}
	if got() != want {
		t.Errorf("the router has\n%s\nwant\n%s", got(), want)
	}
	for _, n := range []*node{a, b} {
		n.eventually("node ls shows the router", func() error {
			for line := range strings.Lines(n.cli("node", "ls")) {
				if f := strings.Fields(line); f[0] == "gw" && strings.Contains(line, " router ") && strings.Contains(line, " ready ") {
					return nil
				}
			}
			return errorText(n.cli("node", "ls"))
		})
	}
	if out := gw.cli("route", "ls"); !strings.Contains(out, "blackhole") || strings.Count(out, " ok") != 4 {
		t.Errorf("route ls of the router:\n%s", out)
	}
	openToLAN(t, s, a, eb, joined)

	lost := a.pinging("ca", eb.Address)
	back := b.pinging("cb", ea.Address)
	_ = gw.stopAgent(syscall.SIGKILL)
	time.Sleep(2 * time.Second)
	if got() != want {
		t.Errorf("without its agent the router has\n%s", got())
	}
	gw.startAgent()
	gw.awaitReady()
	wantNoLoss(t, "the router's agent killed and started again", lost)
	wantNoLoss(t, "and the other way", back)
	log, _ := os.ReadFile(gw.log)
	if _, second, _ := strings.Cut(string(log), "router is up"); strings.Contains(second[strings.Index(second, "router is up"):], "routes ") {
		t.Errorf("the routes were not adopted:\n%s", log)
	}

	routesNetworkOutsideRange(t, s, a, b)
	gw.refuses(7, "infrastructure router", "node", "ls")
	a.cli("node", "rm", "gw", "--yes")
	gw.eventually("the router hears of its removal", func() error {
		if out, err := gw.run("status"); !strings.Contains(out, "removed") {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
	if !strings.Contains(s.Router.Run(t, "ip", "route"), "172.30.0.0/16 via 192.168.1.200") {
		t.Error("somebody else's route is gone")
	}
	gw.stopAgent(syscall.SIGTERM)
	gw.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", filepath.Join(gw.dir, "data"), "--run-dir", filepath.Join(gw.dir, "run"))
	if got() != "" || !strings.Contains(s.Router.Run(t, "ip", "route"), "172.30.0.0/16 via 192.168.1.200") {
		t.Errorf("after `agent cleanup` the router has\n%s", s.Router.Run(t, "ip", "route"))
	}
}

// openToLAN checks that the members reach a container through the router, and that another machine of the LAN does so
// only after the command that the router's join has printed. `trace` must name a command too.
func openToLAN(t *testing.T, s testx.Switches, control *node, target endpoint, joinOutput string) {
	t.Helper()
	const desktop = "192.168.1.77"
	s.Outside.Run(t, "ip", "address", "add", desktop+"/24", "dev", "switch1")
	s.Outside.Run(t, "ip", "route", "add", "172.16.0.0/12", "via", s.RouterOf(0))
	for _, member := range []*testx.NetNS{control.host, s.Router} {
		member.Run(t, "ping", "-c", "1", "-w", pingWait, target.Address)
	}
	if out, err := s.Outside.Output("ping", "-c", "1", "-W", "1", target.Address); err == nil {
		t.Errorf("a machine of the LAN reaches a new cluster's container:\n%s", out)
	}
	code, text := control.causeOf(desktop, target.Container)
	if code != "allow-from" || !strings.Contains(text, "stellar network set default --allow-from "+desktop) {
		t.Errorf("trace from the refused machine:\n%s", text)
	}

	command := regexp.MustCompile(`stellar (network set [^"]+)`).FindStringSubmatch(joinOutput)
	if command == nil {
		t.Fatalf("the router's join prints no command that opens a network:\n%s", joinOutput)
	}
	control.cli(strings.Fields(command[1])...)
	s.Outside.Run(t, "ping", "-c", "1", "-w", pingWait, target.Address)
}

// routesNetworkOutsideRange checks that the router routes a network outside the cluster's range while that network exists.
func routesNetworkOutsideRange(t *testing.T, s testx.Switches, a, b *node) {
	a.cli("network", "create", "big", "--subnet", "10.99.0.0/16")
	ea := a.in("big", "big-a")
	a.firstReply("big-a", b.in("big", "big-b").Address)
	if out := s.Router.Run(t, "ip", "route"); !strings.Contains(out, "blackhole 10.99.0.0/16") {
		t.Errorf("the router has no blackhole for the network:\n%s", out)
	}
	if out := a.cli("endpoint", "inspect", "big-a"); strings.Contains(out, "172.16.") {
		t.Errorf("%s is shown with the default network's subnet or gateway:\n%s", ea.Address, out)
	}
	a.cli("network", "rm", "--force", "--yes", "big")
	a.eventually("router and nodes forget the network", func() error {
		if out := s.Router.Run(t, "ip", "route") + a.host.Run(t, "ip", "route") + b.host.Run(t, "ip", "route"); strings.Contains(out, "10.99.") {
			return errorText(out)
		}
		return nil
	})
}
