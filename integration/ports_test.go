package integration

import (
	"errors"
	"fmt"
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
	testPublishedBehindFirewalls(t, n)
}

// testPublishedBehindFirewalls: what docs/firewalls.md says of them. Port 8080 is published already.
func testPublishedBehindFirewalls(t *testing.T, n *node) {
	n.publisher("db", "5432:7000")
	n.answers(n.outside, "192.0.2.1:5432")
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
	b := startNerdctlNode(t, nodeOptions{})
	b.stellar("cni", "install")
	program := []string{testx.ProbeName, "/bin/probe", "serve", "0.0.0.0:7000"}
	start := func(name string, flags ...string) {
		t.Helper()
		b.nerd(slices.Concat([]string{"run", "-d", "--pull=never", "--name", name}, flags, program)...)
	}
	start("label", "-p", "8081:7000", "--net", "none", "-l", "stellar.io/network=true")
	b.answers(b.outside, "192.0.2.1:8081")
	start("cni", "-p", "8082:7000", "--net", "stellar") // nerdctl listens there, too
	b.answers(b.outside, "192.0.2.1:8082")
	b.nerd("kill", "--signal", "WINCH", "cni") // nerdctl sends a DEL first, but the program goes on.
	b.answers(b.outside, "192.0.2.1:8082")
	_ = b.stopAgent(syscall.SIGKILL) // The error is the signal.
	b.nerd("kill", "--signal", "WINCH", "cni")
	b.startAgent()
	b.awaitReady()
	b.answers(b.outside, "192.0.2.1:8082")
	taken := b.runProgram(b.nerdctl, append([]string{"run", "--rm", "--pull=never", "-p", "8081:7000", "--net", "stellar"}, program...)...)
	if taken.code == 0 || !strings.Contains(taken.stderr, "container default/label publishes it") {
		t.Errorf("a port that is taken: %v", taken)
	}

	b.stellar(append([]string{"run", "--pull=never", "-d", "--name", "run", "-p", "8083:7000"}, program...)...)
	b.answers(b.outside, "192.0.2.1:8083")
	unknown := b.output(b.runCommand("--rm", "--network", "nowhere", testx.BusyboxName, "/bin/busybox", "true"))
	if unknown.code == 0 || !strings.Contains(unknown.stderr, "create it with `stellar network create nowhere`") {
		t.Errorf("a network that does not exist: %v", unknown)
	}
	if r := b.output(b.runCommand("--rm", testx.BusyboxName, "/bin/busybox", "sh", "-c", "exit 42")); r.code != 42 {
		t.Errorf("the exit code is not the program's: %v", r)
	}
	b.nerd("rm", "-f", "label", "cni", "run")
	b.eventually("no port answers", func() error {
		for _, at := range []string{"192.0.2.1:8081", "192.0.2.1:8083"} {
			if out, err := b.outside.Output("timeout", "2", probe, "call", at); err == nil {
				return fmt.Errorf("%s still answers: %s", at, out)
			}
		}
		return nil
	})
}
