package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

// TestContainersReachNoAgent: agents listen at every address of their hosts, and at no
// one of them does a container reach an agent, its own node's or another's. The hosts
// themselves do, and containers reach the same ports of other machines.
func TestContainersReachNoAgent(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{config.ModeBridge, config.ModeRouted} {
		t.Run(mode, func(t *testing.T) {
			lan := testx.NewLAN(t, 2)
			var nodes []*node
			for i := range 2 {
				n := newNode(t, lan, i, nodeOptions{mode: mode})
				n.host.Run(t, "ip", "address", "add", fmt.Sprintf("198.51.100.%d/24", i+1), "dev", "eth0")
				args := []string{"--listen", "0.0.0.0:9640", "--advertise", n.address(), "--metrics-listen", "0.0.0.0:9642"}
				if i == 0 {
					n.startAgent(append(args, "--init")...)
					n.awaitReady()
				} else {
					n.startAgent(args...)
					n.join(nodes[0], nodes[0].token())
				}
				nodes = append(nodes, n)
			}
			for i, n := range nodes {
				n.routed(nodes...)
				n.start("web")
				// One that came after the rules, and one that only this host knows.
				n.host.Run(t, "ip", "address", "add", fmt.Sprintf("192.0.2.%d/24", 101+i), "dev", "eth0")
				n.host.Run(t, "ip", "address", "add", fmt.Sprintf("203.0.113.%d/32", i+1), "dev", "lo")
				n.host.Run(t, "ip", "route", "add", fmt.Sprintf("203.0.113.%d/32", 2-i), "via", fmt.Sprintf("192.0.2.%d", 2-i))
				n.host.Run(t, "ip", "address", "add", fmt.Sprintf("2001:db8::%d/64", i+1), "dev", "eth0", "nodad")
				n.host.Run(t, "sysctl", "-q", "net.ipv4.conf.all.route_localnet=1")
			}
			outside := []string{"192.0.2.254:9640", "192.0.2.254:9642"}
			for _, at := range outside {
				defer nodes[0].background(nodes[0].outside, probe, "serve", at)()
			}
			for _, n := range nodes {
				var agents []string
				for _, host := range nodes {
					for _, a := range host.addresses() {
						if host != n && (strings.HasPrefix(a, "127.") || strings.HasPrefix(a, "169.254.")) {
							continue // every host has it
						}
						agents = append(agents, a+" 9640")
						if !strings.Contains(a, ":") { // metrics at 0.0.0.0 are IPv4 only
							agents = append(agents, a+" 9642")
						}
					}
				}
				if len(agents) < 2*(4+6)-2 {
					t.Fatalf("only %q", agents)
				}
				const try = `for at in "$@"; do { nc -w 3 $at -e true 2>/dev/null && echo $at; } & done; wait`
				call := append([]string{"sh", "-c", try, "sh"}, agents...)
				if out, err := n.exec("web", call...); err != nil || strings.TrimSpace(out) != "" {
					t.Errorf("%s: a container reaches agents at\n%s%v", n.name, out, err)
				}
				if out := n.host.Run(t, "busybox", call...); strings.Count(out, "\n") != len(agents) {
					t.Errorf("%s: of %q the host reaches only\n%s", n.name, agents, out)
				}
				for _, at := range outside {
					if out, err := n.exec("web", "nc", "-w", pingWait, strings.Split(at, ":")[0], strings.Split(at, ":")[1]); err != nil || !strings.HasPrefix(out, "192.0.2.") {
						t.Errorf("%s: a container does not reach %s, which is no agent's: %q %v", n.name, at, out, err)
					}
				}
			}
			checkMetricsAtLANAddress(nodes)
		})
	}
}

// checkMetricsAtLANAddress restarts the agents with their LAN addresses as metrics-listen. Each node's container "web"
// then reads the metrics of all nodes, and still reaches no node-to-node port.
func checkMetricsAtLANAddress(nodes []*node) {
	lanAddress := func(n *node) string { return strings.TrimSuffix(n.address(), ":9640") }
	for _, n := range nodes {
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			n.t.Fatal(err)
		}
		n.startAgent("--listen", "0.0.0.0:9640", "--advertise", n.address(), "--metrics-listen", lanAddress(n)+":9642")
	}
	for _, n := range nodes {
		for _, host := range nodes {
			n.eventually("a container reads the metrics of "+host.name, func() error {
				out, err := n.exec("web", "timeout", "5", "wget", "-qO-", "http://"+lanAddress(host)+":9642/metrics")
				if err != nil || !strings.Contains(out, "# TYPE stellar_") {
					return fmt.Errorf("got %.200q: %w", out, err)
				}
				return nil
			})
		}
		script := "true"
		for _, host := range nodes {
			script += fmt.Sprintf("; { nc -w 2 %[1]s 9640 -e true 2>/dev/null && echo %[1]s; } & true", lanAddress(host))
		}
		if out, err := n.exec("web", "sh", "-c", script+"; wait"); err != nil || strings.TrimSpace(out) != "" {
			n.t.Errorf("%s: a container reaches port 9640 of\n%s%v", n.name, out, err)
		}
	}
}

// addresses are the IPv4 and global IPv6 addresses of the host.
func (n *node) addresses() (all []string) {
	for line := range strings.Lines(n.host.Run(n.t, "ip", "-brief", "address")) {
		for _, f := range strings.Fields(line)[2:] {
			a, _, _ := strings.Cut(f, "/")
			if !strings.HasPrefix(a, "fe80:") && a != "::1" {
				all = append(all, a)
			}
		}
	}
	return all
}
