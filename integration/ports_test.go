package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// publisher runs a container that answers at port 7000, and publishes it.
func (n *node) publisher(id, ports string) {
	n.t.Helper()
	n.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: networked("publish", ports), Args: []string{"probe", "serve", "0.0.0.0:7000"}})
}

// answers waits until a host gets an answer at the address, and returns whom the server saw.
func (n *node) answers(host *testx.NetNS, address string) (caller string) {
	n.t.Helper()
	n.eventually(address+" answers", func() error {
		out, err := host.Output("timeout", "5", probe, "call", address)
		caller = callerIn(out)
		if err == nil && caller == "" {
			err = errors.New("no answer")
		}
		return err
	})
	return caller
}

// TestPublishedPort: by its label, with a conflict and its end, while the agent is dead and
// after it is back.
func TestPublishedPort(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	n.publisher("web", "8080:7000")
	e := n.await("web", "attached")
	const at = "192.0.2.1:8080"
	if seen := n.answers(n.outside, at); seen != "192.0.2.254" {
		t.Errorf("the container sees %s, want the client's own address", seen)
	}
	if out := n.cli("endpoint", "ls", "-o", "wide"); !strings.Contains(out, "8080:7000/tcp") || strings.Contains(out, "anyone") {
		t.Errorf("endpoint ls:\n%s", out)
	}
	n.publisher("second", "8080:7000")
	n.await("second", "rejected")
	if out := n.cli("endpoint", "inspect", "second"); !strings.Contains(out, "host port 8080/tcp is taken: container default/web publishes it") {
		t.Errorf("endpoint inspect second:\n%s", out)
	}

	if err := n.stopAgent(syscall.SIGKILL); err != nil {
		t.Log(err)
	}
	n.answers(n.outside, at)
	n.startAgent()
	n.awaitReady()
	if again := n.await("web", "attached"); again.Address != e.Address {
		t.Errorf("address %s, was %s", again.Address, e.Address)
	}
	n.answers(n.outside, at)

	if err := n.containerd.KillTask("default", "web"); err != nil {
		t.Fatal(err)
	}
	n.await("second", "attached")
	n.answers(n.outside, at)
}

// TestPublishedBehindFirewalls: what docs/ports.md says of them.
func TestPublishedBehindFirewalls(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	n.publisher("web", "8080:7000,5432:7000")
	n.await("web", "attached")
	const at = "192.0.2.1:8080"
	silent := func(when, address string) {
		t.Helper()
		if out, err := n.outside.Output("timeout", "2", probe, "call", address); err == nil {
			t.Errorf("%s: %s answers %s", when, address, out)
		}
	}
	n.host.Run(t, "iptables", "-P", "FORWARD", "DROP") // as ufw and Docker do
	n.answers(n.outside, at)

	n.host.Run(t, "nft", "add table inet fw; add chain inet fw forward { type filter hook forward priority 0; policy drop; }; add rule inet fw forward ct state established accept")
	silent("a chain that drops", at)
	n.host.Run(t, "nft", "add rule inet fw forward ct status dnat accept")
	n.answers(n.outside, at)

	n.host.Run(t, "nft", "insert rule inet fw forward ct status dnat ct direction original meta l4proto tcp ct original proto-dst 5432 ip saddr != 198.51.100.0/24 drop")
	silent("a rule for others", "192.0.2.1:5432")
	n.answers(n.outside, at)
}

// TestPublishedByNerdctl: -p under both nets, and `stellar run`.
func TestPublishedByNerdctl(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, upstreamPlugins)
	b.stellar("cni", "install")
	// The agent reads the ports there, and does not see the folders that containerd has.
	data := []string{"--data-root", filepath.Join(b.folders, "data")}
	program := []string{testx.ProbeName, "/bin/probe", "serve", "0.0.0.0:7000"}
	start := func(name string, flags ...string) {
		t.Helper()
		b.must(slices.Concat(data, []string{"run", "-d", "--pull=never", "--name", name}, flags, program)...)
	}
	start("label", "-p", "8081:7000", "--net", "none", "-l", "stellar.io/network=true")
	b.answers(b.outside, "192.0.2.1:8081")
	start("cni", "-p", "8082:7000", "--net", "stellar") // nerdctl listens there, too
	b.answers(b.outside, "192.0.2.1:8082")
	b.must(append(data, "kill", "--signal", "WINCH", "cni")...) // nerdctl sends a DEL first, but the program goes on.
	b.answers(b.outside, "192.0.2.1:8082")
	_ = b.stopAgent(syscall.SIGKILL) // The error is the signal.
	b.must(append(data, "kill", "--signal", "WINCH", "cni")...)
	b.startAgent()
	b.awaitReady()
	b.answers(b.outside, "192.0.2.1:8082")
	if out, err := b.do(slices.Concat(data, []string{"run", "--rm", "--pull=never", "-p", "8081:7000", "--net", "stellar"}, program)...); err == nil || !strings.Contains(err.Error(), "container default/label publishes it") {
		t.Errorf("a port that is taken: %v\n%s", err, out)
	}

	bin := filepath.Join(b.folders, "bin")
	if err := os.Mkdir(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(b.nerdctl, filepath.Join(bin, "nerdctl")); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) (string, error) {
		t.Helper()
		flags := []string{"env", "STELLAR_ADDRESS=unix://" + filepath.Join(b.dir, "run", "stellar.sock"), "PATH=" + bin + ":/usr/sbin:/usr/bin:/sbin:/bin", binary, "run", "--address", b.containerd.Address, "--cgroup-manager", "cgroupfs", "--pull=never"}
		return b.within(slices.Concat(flags, data, args)...)
	}
	if out, err := run(append([]string{"-d", "--name", "run", "-p", "8083:7000"}, program...)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b.answers(b.outside, "192.0.2.1:8083")
	if _, err := run("--rm", "--network", "nowhere", testx.BusyboxName, "/bin/busybox", "true"); err == nil || !strings.Contains(err.Error(), "create it with `stellar network create nowhere`") {
		t.Errorf("a network that does not exist: %v", err)
	}
	if out, err := run("--rm", testx.BusyboxName, "/bin/busybox", "sh", "-c", "exit 42"); err == nil || !strings.Contains(err.Error(), "exit status 42") {
		t.Errorf("the exit code is not the program's: %v\n%s", err, out)
	}
	b.must(append(data, "rm", "-f", "label", "cni", "run")...)
	b.eventually("no port answers", func() error {
		for _, at := range []string{"192.0.2.1:8081", "192.0.2.1:8083"} {
			if out, err := b.outside.Output("timeout", "2", probe, "call", at); err == nil {
				return fmt.Errorf("%s still answers: %s", at, out)
			}
		}
		return nil
	})
}
