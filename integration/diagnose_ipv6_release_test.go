//go:build release

package integration

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// shownOnTerminal returns what a command prints on a terminal.
func (n *node) shownOnTerminal(args string) string {
	n.t.Helper()
	line := fmt.Sprintf("%s -a unix://%s %s", binary, filepath.Join(n.dir, "run", "stellar.sock"), args)
	out, _ := exec.CommandContext(n.t.Context(), "script", "-qec", line, "/dev/null").CombinedOutput() // a broken path makes it fail
	n.t.Logf("stellar %s\n%s", args, out)
	return string(out)
}

// TestDiagnoseIPv6Faults breaks IPv6 on two nodes of a LAN, where IPv4 needs no tunnel, and types
// the fixes that check prints.
func TestDiagnoseIPv6Faults(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script", "ip6tables-nft")
	lan := testx.NewLAN(t, 2)
	for _, host := range lan.Hosts {
		host.Run(t, "nft", "table inet corp { chain in { type filter hook input priority 0; udp dport 9640 drop; }; }")
	}
	a, b := newDualStackPair(t, lan)
	a.start("web", "publish", "8080:80")
	b.start("db", "aaaa", "true")
	apply := func(n *node, code, text string) {
		t.Helper()
		n.host.Run(t, "sh", "-ec", n.awaitFinding(code, text).Mend)
	}

	a.awaitFinding("ipv6-peer", "nftables chain inet corp in drops its port 9640/udp")
	if out := a.shownOnTerminal("trace -6 web db"); !strings.Contains(out, "ipv6-peer: no IPv6 path to node b") || strings.Count(out, "\n") > 10 {
		t.Error("the broken path is not summarized")
	}
	if out := a.shownOnTerminal("trace web db"); !strings.Contains(out, "on b: eth0 → veth") || strings.Count(out, "\n") > 5 {
		t.Error("the healthy path is not summarized")
	}
	if out, err := a.run("trace", "web", "db", "-o", "wide"); err != nil || strings.Count(a.shownOnTerminal("trace web db -o wide"), "\n") != strings.Count(out, "\n") {
		t.Errorf("-o wide differs on a terminal: %v", err)
	}
	fixes := map[*node]string{a: a.awaitFinding("ipv6-peer", "9640/udp").Mend, b: b.awaitFinding("ipv6-peer", "9640/udp").Mend}
	for n, fix := range fixes {
		n.host.Run(t, "sh", "-ec", fix)
	}
	a.awaitOutput("1 received", "ping", "-6", "-c", "1", "db", "--from", "web")
	a.shownOnTerminal("trace -6 web db --probe")

	// Without an IPv6 uplink there is no finding, and only the wide output has a note.
	if out := a.shownOnTerminal("check"); !strings.Contains(out, "no findings") || strings.Contains(out, "no IPv6 uplink") {
		t.Error("a host without an IPv6 uplink is healthy")
	}
	if out := a.shownOnTerminal("check -o wide"); !strings.Contains(out, "no IPv6 uplink") {
		t.Errorf("the wide output does not mention the missing uplink:\n%s", out)
	}
	a.refuses(5, "default-route: the host has no IPv6 uplink", "trace", "web", outsideIPv6)

	connectLANIPv6(t, lan)
	egress := []string{"ping", "-c", "1", outsideIPv6, "--from", "web"}
	a.awaitOutput("1 received", egress...)
	a.host.Run(t, "ip6tables-nft", "-t", "mangle", "-A", "FORWARD", "-i", "stellar0", "-o", "eth0", "-m", "conntrack", "--ctstate", "NEW", "-j", "DROP")
	a.awaitOutput("0 received", egress...)
	apply(a, "forward-drop", "IPv6 connections to the outside")
	a.awaitOutput("1 received", egress...)
	a.host.Run(t, "nft", "table ip6 corp { chain on { type filter hook forward priority 0; tcp dport 80 drop; }; }")
	apply(a, "port-dropped", "IPv6 connections to the published port 8080:80/tcp")
	a.awaitOutput("no findings", "check")
	a.refuses(5, "only at published ports", "trace", outsideIPv6, "web")
	report := a.report("ipv6")
	if !strings.Contains(report["host/ipv6.txt"], "table ip6 stellar {") || !strings.Contains(report["host/sysctl.txt"], "net/ipv6/conf/eth0/accept_ra = ") {
		t.Errorf("the bug report lacks the IPv6 state:\n%s", report["host/ipv6.txt"])
	}

	_ = b.stopAgent(syscall.SIGTERM) // its exit status is not the subject
	b.host.Run(t, "sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1")
	b.returns()
	b.awaitFinding("ipv6-host", "IPv6 is disabled on the host")
	a.awaitFinding("ipv6-peer", "has IPv6 disabled")
	a.awaitOutput("has no AAAA", "dns", "query", "db", "AAAA")
	a.refuses(5, "ipv6-peer", "trace", "-6", "web", "db")
	b.refuses(5, "ipv6-host", "trace", "-6", "db", "web")
}

// TestDiagnoseIPv6MTU: the switch drops the tunnel's large packets.
func TestDiagnoseIPv6MTU(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	lan.Outside.Run(t, "nft", "table bridge line { chain f { type filter hook forward priority 0; ip protocol udp udp dport 9640 ip length > 1300 drop; }; }")
	for _, host := range lan.Hosts {
		host.Run(t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	}
	a, _ := newDualStackPair(t, lan)
	if f := a.awaitFinding("ipv6-peer", "IPv6 needs 1280"); !strings.Contains(f.Mend, "raise the MTU") {
		t.Errorf("fix: %s", f.Mend)
	}
}
