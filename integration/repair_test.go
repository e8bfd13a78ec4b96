package integration

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
)

// damage is a command that breaks the host's network, and an address that container a then cannot reach.
type damage struct {
	name, reach string
	breakIt     []string
}

func bridgeDamage(a, b endpoint) []damage {
	return []damage{
		{"port out of the bridge", b.Address, []string{"ip", "link", "set", a.HostIfname, "nomaster"}},
		{"port down", b.Address, []string{"ip", "link", "set", a.HostIfname, "down"}},
		{"bridge down", b.Address, []string{"ip", "link", "set", "stellar0", "down"}},
		{"bridge without address", "172.16.0.1", []string{"ip", "address", "flush", "dev", "stellar0"}},
		{"bridge deleted", b.Address, []string{"ip", "link", "delete", "stellar0"}},
		{"rules flushed", "192.0.2.254", []string{"nft", "flush", "ruleset"}},
		{"forwarding off", "192.0.2.254", []string{"sysctl", "-qw", "net.ipv4.conf.stellar0.forwarding=0", "net.ipv4.conf.eth0.forwarding=0"}},
	}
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

// repairs runs the command of d and waits until container a reaches its address again.
func (n *node) repairs(d damage) {
	n.t.Helper()
	n.host.Run(n.t, d.breakIt[0], d.breakIt[1:]...)
	n.eventually(d.name, func() error {
		_, err := n.exec("a", "ping", "-c", "1", "-W", "1", d.reach)
		return err
	})
}

// repairsRoutes flushes the agent's routes and waits until they are back.
func (n *node) repairsRoutes() {
	n.t.Helper()
	n.host.Run(n.t, "ip", "route", "flush", "proto", "147")
	n.eventually("route is back", func() error {
		if out := n.host.Run(n.t, "ip", "route"); !strings.Contains(out, "unreachable 172.16.0.0/12") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

// TestRepair: in each mode, the agent repairs its links, addresses, routes, rules and sysctls.
func TestRepair(t *testing.T) {
	t.Parallel()
	for mode, damageOf := range map[string]func(a, b endpoint) []damage{config.ModeBridge: bridgeDamage, config.ModeRouted: routedDamage} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, nodeOptions{mode: mode})
			a, b := n.start("a"), n.start("b")
			for _, d := range damageOf(a, b) {
				n.repairs(d)
			}
			n.repairsRoutes()
			n.repairsMAC("a", b.Address)
			n.bringsRoutesBack("a")
			if out := n.cli("events"); !strings.Contains(out, "repair") {
				t.Errorf("no repair among the events:\n%s", out)
			}
		})
	}
}

// bringsRoutesBack: a container whose own init system sets its interface down and up has a
// way out again by itself.
func (n *node) bringsRoutesBack(id string) {
	n.t.Helper()
	pid, err := n.containerd.TaskPID("default", id)
	if err != nil {
		n.t.Fatal(err)
	}
	for _, state := range []string{"down", "up"} {
		n.host.Run(n.t, "nsenter", "--net=/proc/"+strconv.Itoa(int(pid))+"/ns/net", "--", "ip", "link", "set", "eth0", state)
	}
	n.eventually("the way out of "+id, func() error {
		_, err := n.exec(id, "ping", "-c", "1", "-W", "1", "192.0.2.254")
		return err
	})
}

// repairsMAC: what a container sends under another hardware address does not arrive,
// and the command that `stellar trace` names for it gives it back its own.
func (n *node) repairsMAC(id, reach string) {
	n.t.Helper()
	ping := func() error {
		_, err := n.exec(id, "ping", "-c", "1", "-W", "1", reach)
		return err
	}
	pid, err := n.containerd.TaskPID("default", id)
	if err != nil {
		n.t.Fatal(err)
	}
	inside := func(args ...string) string {
		return n.host.Run(n.t, "nsenter", append([]string{"-t", fmt.Sprint(pid), "-n", "ip"}, args...)...)
	}
	before := inside("-br", "link", "show", "eth0")
	inside("link", "set", "eth0", "address", "02:00:00:00:00:99")
	if ping() == nil {
		n.t.Errorf("%s is heard under a hardware address that is not its own", id)
	}
	if out, err := n.run("trace", id, reach); err == nil || !strings.Contains(err.Error(), "stellar endpoint repair default/"+id) {
		n.t.Errorf("trace does not say what to type: %v\n%s", err, out)
	}
	n.cli("endpoint", "repair", id)
	n.eventually("the hardware address is back", ping)
	if now := inside("-br", "link", "show", "eth0"); now != before {
		n.t.Errorf("eth0 of %s is %q, was %q", id, now, before)
	}
}

// TestCleanup takes everything down, and nothing else does.
func TestCleanup(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{config.ModeBridge, config.ModeRouted} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			testCleanup(t, startNode(t, nodeOptions{mode: mode, noAgent: true}))
		})
	}
}

func testCleanup(t *testing.T, n *node) {
	before := n.fingerprint()
	n.startAgent("--init")
	a := n.start("a")
	if _, err := n.run("agent", "cleanup", "--yes", "--data-dir", n.dir+"/data"); err == nil {
		t.Error("cleanup beside a running agent")
	}
	n.stopAgent(syscall.SIGTERM)
	if n.fingerprint() == before {
		t.Error("stopping the agent took everything down")
	}
	for range 2 {
		n.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", n.dir+"/data", "--run-dir", n.dir+"/run")
	}
	if after := n.fingerprint(); after != before {
		t.Errorf("left behind:\n%s\nbefore:\n%s", after, before)
	}
	if _, err := n.run("dns", "ls"); err == nil {
		t.Error("the DNS server runs on")
	}
	// The next agent attaches again what still runs.
	n.startAgent()
	if e := n.await("a", "attached"); e.Address != a.Address {
		t.Errorf("address %s, want %s", e.Address, a.Address)
	}
	n.reaches("a", "192.0.2.254")
}
