//go:build release

package integration

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

func TestRejections(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	holder := n.start("holder", "ip", "172.16.0.50")
	if holder.Address != "172.16.0.50" {
		t.Errorf("static address: %+v", holder)
	}
	n.cli("ipam", "reserve", "172.16.0.60")
	for id, tt := range map[string]struct{ key, value, reason string }{
		"unknown":   {"stellar.io/colour", "red", "unknown key stellar.io/colour"},
		"malformed": {"stellar.io/ip", "172.16.0.300", `stellar.io/ip="172.16.0.300" is not an IPv4 address`},
		"outside":   {"stellar.io/ip", "172.16.4.2", "address 172.16.4.2 is not in this node's subnet"},
		"taken":     {"stellar.io/ip", "172.16.0.50", "address 172.16.0.50 is taken"},
		"reserved":  {"stellar.io/ip", "172.16.0.60", "address 172.16.0.60 is reserved"},
		"gateway":   {"stellar.io/ip", "172.16.0.1", "address 172.16.0.1 is reserved"},
		"network":   {"stellar.io/network", "prod", `network "prod" does not exist`},
	} {
		labels := networked()
		labels[tt.key] = tt.value
		n.runContainer(testx.Run{ID: id, Labels: labels})
		if e := n.await(id, "rejected"); !strings.Contains(e.Reason, tt.reason) {
			t.Errorf("%s: reason %q, want %q", id, e.Reason, tt.reason)
		}
		if out, err := n.exec(id, "ip", "link", "show", "eth0"); err == nil {
			t.Errorf("%s has an interface: %s", id, out)
		}
	}
	// A cause that goes heals the container.
	if err := n.containerd.Remove("default", "holder"); err != nil {
		t.Fatal(err)
	}
	if e := n.await("taken", "attached"); e.Address != "172.16.0.50" {
		t.Errorf("freed address: %+v", e)
	}
	n.reaches("taken", "172.16.0.1")
}

// TestStrict: no container that says so stays running without its network.
func TestStrict(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	if e := n.start("fine", "strict", "true"); e.Ready == "" {
		t.Errorf("%+v", e)
	}
	err := n.containerd.Run(testx.Run{ID: "bad", Labels: networked("strict", "true", "ip", "198.51.100.1")})
	switch {
	case err == nil:
		n.await("bad", "rejected")
	case !strings.Contains(err.Error(), "has stopped"): // the best that can be: killed before it was started
		t.Fatal(err)
	}
	n.eventually("its task is over", func() error {
		out, err := n.containerd.Ctr("tasks", "ls")
		if err == nil && (!strings.Contains(out, "fine") || strings.Contains(out, "bad") && !strings.Contains(out, "STOPPED")) {
			err = fmt.Errorf("%s", out)
		}
		return err
	})
	n.reaches("fine", "172.16.0.1")
}

func TestSharedNamespace(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	a := n.start("a")
	pid, err := n.containerd.TaskPID("default", "a")
	if err != nil {
		t.Fatal(err)
	}
	other := n.start("other")
	n.runContainer(testx.Run{ID: "b", Labels: networked(), NetNSPath: fmt.Sprintf("/proc/%d/ns/net", pid)})
	if b := n.await("b", "shared"); b.Address != a.Address {
		t.Errorf("shares %s, want %s", b.Address, a.Address)
	}
	if out, err := n.exec("b", "ip", "-o", "link"); err != nil || strings.Count(out, "eth0") != 1 || strings.Contains(out, "stellar0") {
		t.Errorf("interfaces: %v\n%s", err, out)
	}
	// The namespace outlives the container that brought the address.
	if err := n.containerd.Remove("default", "a"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	n.reaches("other", a.Address)
	_ = n.stopAgent(syscall.SIGKILL)
	n.startAgent()
	if b := n.await("b", "shared"); b.Address != a.Address {
		t.Errorf("after a restart: %+v", b)
	}
	n.reaches("other", a.Address)
	if err := n.containerd.Remove("default", "b"); err != nil {
		t.Fatal(err)
	}
	n.await("b", "")
	n.await("a", "")
	if out := n.cli("ipam", "show", a.Address); !strings.Contains(out, "cooling") {
		t.Errorf("after the last has left:\n%s", out)
	}
	_ = other
}

func TestContainerWithANetworkOfItsOwn(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	ns := testx.NewNetNS(t)
	ns.Run(t, "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "far")
	ns.Run(t, "ip", "address", "add", "198.51.100.2/24", "dev", "eth0")
	ns.Run(t, "ip", "link", "set", "eth0", "up")
	ns.Run(t, "ip", "link", "set", "far", "up")
	ns.Run(t, "ip", "route", "add", "default", "via", "198.51.100.1")
	n.start("b")
	n.runContainer(testx.Run{ID: "a", Labels: networked(), NetNSPath: ns.Path})
	a := n.await("a", "attached")
	if a.Ifname != "stellar0" || a.Reason == "" {
		t.Errorf("%+v", a)
	}
	if out := ns.Run(t, "ip", "route", "show", "default"); strings.TrimSpace(out) != "default via 198.51.100.1 dev eth0" {
		t.Errorf("default route: %s", out)
	}
	n.reaches("b", a.Address)
	_ = n.stopAgent(syscall.SIGKILL)
	n.startAgent()
	if after := n.await("a", "attached"); after.Address != a.Address || after.HostIfname != a.HostIfname {
		t.Errorf("after a restart %+v, was %+v", after, a)
	}
}

func TestContainerdAbsentAtStart(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{noContainerd: true, noAgent: true})
	n.startAgent("--init")
	n.eventually("a warning of containerd", func() error {
		out, _ := n.run("status")
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, "containerd") && strings.Contains(line, "WARN") {
				return nil
			}
		}
		return errors.New(out)
	})
	if err := n.containerd.Start(); err != nil {
		t.Fatal(err)
	}
	n.awaitReady()
	n.start("a")
}

// TestContainerdKilledDuringBurst: whatever of the burst exists afterwards has
// its network, and nothing else has anything.
func TestContainerdKilledDuringBurst(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			_ = n.containerd.Run(testx.Run{ID: fmt.Sprintf("burst%d", i), Labels: networked()})
		})
	}
	time.Sleep(300 * time.Millisecond)
	if err := n.containerd.Kill9(); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	if err := n.containerd.Start(); err != nil {
		t.Fatal(err)
	}
	n.awaitReady()
	n.eventually("what runs is attached", func() error {
		tasks, err := n.containerd.Ctr("tasks", "ls")
		if err != nil {
			return err
		}
		es := n.endpoints()
		for line := range strings.Lines(tasks) {
			f := strings.Fields(line)
			if len(f) == 3 && f[2] == "RUNNING" && es["default/"+f[0]].State != "attached" {
				return fmt.Errorf("%s runs, its endpoint is %+v", f[0], es["default/"+f[0]])
			}
		}
		return nil
	})
	seen := map[string]string{}
	for id, e := range n.endpoints() {
		if other, twice := seen[e.Address]; twice && e.Address != "" {
			t.Errorf("%s and %s have %s", id, other, e.Address)
		}
		seen[e.Address] = id
	}
	n.eventually("ipam check is content", func() error {
		_, err := n.run("ipam", "check")
		return err
	})
}
