//go:build release && kernels

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestKernelWithoutIPv6 needs a machine that was booted with ipv6.disable=1. IPv4 works in both modes
// with the switch off and on, and each command that meets the lack of IPv6 names it.
func TestKernelWithoutIPv6(t *testing.T) {
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil {
		t.Fatal("needs a kernel that was booted with ipv6.disable=1")
	}
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{mode: "bridge"}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	form([]*node{a, b})
	a.cli("network", "create", "staging")
	a.start("ca", "network", "default,staging")
	b.publisher("web", "8080:7000,[::]:8081:7000")
	web, staged := b.await("web", "attached"), b.in("staging", "staged")
	ipv4Works := func() {
		t.Helper()
		a.firstReply("ca", web.Address)
		a.firstReply("ca", staged.Address)
		a.firstReply("ca", "web")
		b.answers(lan.Outside, "192.0.2.2:8080")
	}
	const lacks, fix = "has no IPv6", "remove ipv6.disable=1"

	ipv4Works()
	findings, _ := a.run("check", "--all-nodes") // the machine may have unrelated ones
	if out := a.cli("status") + findings; findings == "" || strings.Contains(out, lacks) || strings.Contains(out, "not supported") {
		t.Errorf("with IPv6 off:\n%s", out)
	}
	a.refuses(7, lacks, "ping", "-c", "1", "2001:db8::1")

	a.enableIPv6()
	for _, n := range []*node{a, b} {
		n.awaitStatus("ipv6 WARN the host's kernel "+lacks, "network OK")
	}
	if err := a.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	a.returns()
	a.awaitStatus("ipv6 WARN the host's kernel " + lacks)
	a.start("late")
	a.firstReply("late", web.Address)
	ipv4Works()
	for want, args := range map[string]string{lacks: "ps -o wide", fix: "check", "kernel " + lacks: "trace -6 late web"} {
		if out, _ := a.run(strings.Fields(args)...); !strings.Contains(out, want) || strings.Contains(out, "not supported") { // a finding fails the command
			t.Errorf("stellar %s does not say %q:\n%s", args, want, out)
		}
	}
	a.refuses(7, lacks, "ping", "-6", "-c", "1", "--from", "late", "web")

	a.cli("cluster", "set", "ipv6=off")
	ipv4Works()
	for _, n := range []*node{a, b} {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		log, err := os.ReadFile(n.log)
		if err != nil || strings.Contains(string(log), "not supported by protocol") || strings.Contains(string(log), "/proc/sys/net/ipv6") {
			t.Errorf("the log of %s: %v\n%s", n.name, err, log)
		}
		n.host.Run(t, binary, "agent", "cleanup", "--yes", "--data-dir", filepath.Join(n.dir, "data"), "--run-dir", filepath.Join(n.dir, "run"))
	}
}
