package noderules

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/testx/need"
)

// loadException makes the rules the only exception from the policy DROP in the chain FORWARD.
func (r router) loadException(t *testing.T, program string, forward, local []string) {
	t.Helper()
	lines := []string{"*filter", ":FORWARD DROP [0:0]", ":STELLAR - [0:0]", ":" + layout.IptablesLocal + " - [0:0]", "-A FORWARD -j STELLAR"}
	lines = slices.Concat(lines, appendCommands("STELLAR", forward), appendCommands(layout.IptablesLocal, local), []string{"COMMIT"})
	r.Run(t, "sh", "-c", `echo "$1" | "$0"-restore`, program, strings.Join(lines, "\n"))
}

// appendCommands returns the rules of a chain as `iptables -S` lists them.
func appendCommands(chain string, list []string) (commands []string) {
	for _, rule := range list {
		commands = append(commands, "-A "+chain+" "+rule)
	}
	return commands
}

// TestExceptionReturnsAtOnce checks that the exception's first rule returns the packets without a cluster address, and
// that iptables accepts the same packets without that rule. The router has none of Stellar's nftables rules.
func TestExceptionReturnsAtOnce(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft", "ip6tables-nft")
	for name, change := range map[string]func(*Node){
		"mode bridge":               func(*Node) {},
		"mode routed":               func(n *Node) { n.Bridge = "" },
		"network outside the range": func(n *Node) { n.Networks.Named = append(n.Networks.Named, network("10.99.0.0/16", "10.99.0.0/24")) },
		"IPv6":                      func(n *Node) { n.ClusterIPv6 = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := mixedHost()
			change(&n)
			settings := Iptables{LinkPrefix: "veth", Uplinks: n.Docker.Uplinks, DockerPresent: true}
			program, e := "iptables-nft", settings.Exception(n)
			if n.ClusterIPv6 {
				program, e = "ip6tables-nft", settings.IPv6Exception(n, testIPv6)
			}
			r := newRouter(t, mixedLinks)
			r.Run(t, "nft", `flush chain inet observer record; delete chain inet observer record
				add chain inet observer record { type filter hook forward priority 10; policy drop; }
				add rule inet observer record add @seen { tcp sport . meta mark }`)
			// The source filter drops these packets on the bridge, before they reach iptables.
			isForged := func(p packet) bool { return p.in == n.Bridge && !n.Range.Contains(addr(p.from)) }
			packets := slices.DeleteFunc(allPackets(mixedLinks, n.ClusterIPv6, 80), isForged)
			accepted := func(forward []string) map[packet]string {
				r.loadException(t, program, forward, e.Local)
				r.send(t, packets)
				return r.passed(t, packets)
			}
			without, with := accepted(e.Forward[1:]), accepted(e.Forward)
			if len(with) == 0 {
				t.Error("iptables has accepted no packet")
			}
			reportDifferences(t, packets, with, without)

			// The agent compares the listed rules with its own text, and would rewrite the chain for ever.
			if listed := r.Run(t, program, "-S", "STELLAR", "1"); strings.TrimSpace(listed) != "-A STELLAR "+e.Forward[0] {
				t.Errorf("%q is listed as %q", e.Forward[0], listed)
			}
			if !n.ClusterIPv6 { // All of the router's IPv6 addresses are in the cluster's prefix.
				expectFirstRuleReturns(t, r)
			}
		})
	}
}

func expectFirstRuleReturns(t *testing.T, r router) {
	t.Helper()
	const container, client = "172.18.0.2", "203.0.113.7"
	packets := []packet{
		{in: "eth0", from: client, to: container, port: 80},
		{in: "br-plain", from: container, to: client, port: 80},
		{in: "br-plain", from: container, to: "172.17.0.2", port: 80},
	}
	r.Run(t, "iptables-nft", "-Z")
	r.send(t, packets)
	first := r.Run(t, "iptables-nft", "-v", "-S", "STELLAR", "1")
	if !strings.Contains(first, fmt.Sprintf("-c %d ", len(packets))) || !strings.Contains(first, "-j RETURN") {
		t.Errorf("the first rule has not returned %d packets: %s", len(packets), first)
	}
}

// TestExceptionWithDistantNetwork covers a network whose distance from the cluster's range leaves no common prefix.
func TestExceptionWithDistantNetwork(t *testing.T) {
	t.Parallel()
	n := member()
	n.Networks.Named = []Network{{Prefix: netip.MustParsePrefix("192.168.64.0/20")}}
	first := Iptables{LinkPrefix: "veth", DockerPresent: true}.Exception(n).Forward[0]
	if want := "! -s 10.208.0.0/12 ! -d 10.208.0.0/12 -i br-+ -o br-+ -j RETURN"; first != want {
		t.Errorf("the first rule is %q, want %q", first, want)
	}
}
