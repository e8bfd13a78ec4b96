//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestCNIToolIPv6: ADD answers both addresses, CHECK notices a lost one but not a switch, and a
// namespace without a process follows the switch, also after a restart of the agent.
func TestCNIToolIPv6(t *testing.T) {
	t.Parallel()
	const addr = "fd00:a::ac10:2"
	n := startNode(t, nodeOptions{})
	n.cli("cluster", "set", "ipv6-prefix=fd00:a::/96")
	b, pod := newCNIBed(n), testx.NewNetNS(t)
	check := func() error {
		_, err := b.cnitool("check", "stellar", pod.Path)
		return err
	}
	turn := func(value string) {
		t.Helper()
		n.cli("cluster", "set", "ipv6="+value, "--yes")
		n.eventually("the namespace follows ipv6="+value, func() error {
			if out := pod.Run(t, "ip", "address"); strings.Contains(out, addr) != (value == "on") {
				return fmt.Errorf("it has %s", out)
			}
			return check()
		})
	}
	if out, err := b.cnitool("add", "stellar", pod.Path); err != nil || strings.Contains(out, "::") {
		t.Fatalf("ADD with IPv6 off: %s, %v", out, err)
	}
	turn("on")
	out, err := b.cnitool("add", "stellar", pod.Path)
	if v4, v6 := strings.Index(out, `"172.16.0.2/22"`), strings.Index(out, `"`+addr+`/128"`); err != nil || v4 < 0 || v6 < v4 || !strings.Contains(out, `"::/0"`) {
		t.Fatalf("ADD: %s, %v", out, err)
	}
	pod.Run(t, "ping", "-c", "1", "-w", pingWait, "fd00:a::ac10:1")

	pod.Run(t, "sysctl", "net.ipv6.conf.eth0.disable_ipv6=1")
	n.eventually("CHECK names the loss", func() error {
		if err := check(); err == nil || !strings.Contains(err.Error(), "IPv6 is disabled in the container") {
			return fmt.Errorf("CHECK: %w", err)
		}
		return nil
	})
	pod.Run(t, "sysctl", "net.ipv6.conf.eth0.disable_ipv6=0")
	_ = n.stopAgent(syscall.SIGKILL) // the error is the signal
	n.startAgent()
	n.eventually("the agent is ready", func() error {
		_, err := b.cnitool("status", "stellar", pod.Path)
		return err
	})
	turn("on")
	turn("off")
}

// TestNerdctlIPv6: a program has its address at its first instruction, by CNI and by label, and
// /etc/hosts does not lead to it.
func TestNerdctlIPv6(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, debianPlugins)
	b.cli("cluster", "set", "ipv6-prefix=fd00:a::/96")
	b.cli("cluster", "set", "ipv6=on", "--yes")
	b.stellar("cni", "install")
	b.keep("web", "--net", "stellar", "--ip", "172.16.0.9")
	b.eventually("web has its address", func() error {
		if out := b.cli("endpoint", "inspect", "web"); !strings.Contains(out, "fd00:a::ac10:9") {
			return fmt.Errorf("endpoint inspect: %s", out)
		}
		return nil
	})
	if out := b.must("inspect", "-f", "{{.NetworkSettings.IPAddress}} {{.NetworkSettings.GlobalIPv6Address}}", "web"); !strings.Contains(out, "172.16.0.9 fd00:a::ac10:9") {
		t.Errorf("nerdctl inspect: %s", out)
	}
	if out := b.must("exec", "web", "cat", "/etc/hosts"); strings.Contains(out, "fd00:a:") || !strings.Contains(out, "172.16.0.9") {
		t.Errorf("/etc/hosts:\n%s", out)
	}
	for _, flags := range [][]string{{"--net", "stellar"}, {"--net", "none", "--label", "stellar.io/network=true"}} {
		s, err := b.firstSight(flags...)
		if err != nil || !slices.ContainsFunc(s.Interfaces["eth0"].Addrs, func(a string) bool { return strings.HasPrefix(a, "fd00:a::ac10:") }) {
			t.Errorf("%s: %+v, %v", flags, s, err)
		}
	}
	if _, err := b.firstSight("--net", "stellar", "--ip6", "fd00:a::5"); err == nil || !strings.Contains(err.Error(), "an IPv6 address cannot be chosen") {
		t.Errorf("--ip6: %v", err)
	}
}
