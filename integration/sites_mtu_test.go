//go:build release

package integration

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestPathMTU: downloads work by the tunnel and by the relay, in all directions, wherever a line
// drops large packets, and although the hosts' firewalls drop pings. The machines' links are the
// router's ports port1 (the server), port2 and port3 (the homes).
func TestPathMTU(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	first, second := in.newSite(10), in.newSite(20)
	b, c := in.newNode(nodeOptions{mode: "routed"}).atSite(first, 12), in.newNode(nodeOptions{}).atSite(second, 13)
	machines := []*node{server, b, c}
	// narrow has the line of one public address drop UDP packets of more than size bytes.
	narrow := func(host, size int) {
		in.lan.Outside.Run(t, "nft", fmt.Sprintf(`add table ip line; delete table ip line; table ip line { chain f { type filter hook forward priority 0;
			ip saddr 192.0.2.%[1]d meta l4proto udp meta length > %[2]d drop; ip daddr 192.0.2.%[1]d meta l4proto udp meta length > %[2]d drop; }; }`, host, size))
	}
	narrow(20, 1492)
	for _, m := range machines {
		m.host.Run(t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
		m.host.Run(t, "nft", `table inet firewall { chain in { type filter hook input priority 0; policy drop;
			iifname lo accept; ct state established,related accept; meta l4proto { tcp, udp } th dport 9640 accept; }; }`)
	}
	server.startAgent("--init")
	server.awaitReady()
	server.cli("network", "create", "staging")
	address := map[*node]string{}
	for _, m := range machines {
		if m != server {
			m.startAgent()
			m.joinAt(server, "192.0.2.1")
		}
		address[m] = m.in("staging", "web").Address
		if out, err := m.exec("web", "sh", "-c", "mkdir -p /www && dd if=/dev/zero of=/www/big bs=1000 count=40 && httpd -p 80 -h /www >/dev/null 2>&1 </dev/null"); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	routeHas := func(from, to *node, mtu int) error {
		if out, _ := from.host.Output("ip", "route", "get", address[to]); !strings.Contains(out, fmt.Sprint("mtu ", mtu)) {
			return fmt.Errorf("%s to %s: %q, want mtu %d", from.name, to.name, out, mtu)
		}
		return nil
	}
	// adapts waits until the paths of one machine have mtu, and the others that of the tunnel.
	adapts := func(small *node, mtu int, timer time.Duration) {
		t.Helper()
		for _, from := range machines {
			for _, to := range machines {
				want := 1440
				if from == to {
					continue
				} else if from == small || to == small || small == server {
					want = mtu
				}
				from.eventuallyAfter(timer, "the route fits the path", func() error { return routeHas(from, to, want) })
				to.eventually("a download from "+from.name, func() error {
					out, _ := to.exec("web", "sh", "-c", "printf 'GET /big HTTP/1.0\r\n\r\n' | timeout 20 nc -w 20 "+address[from]+" 80 | wc -c")
					if n, _ := strconv.Atoi(strings.TrimSpace(out)); n < 40_000 {
						return fmt.Errorf("%q bytes arrived", out)
					}
					return nil
				})
			}
		}
	}
	adapts(c, 1424, 0)
	b.takes("relay", c)

	// While nothing can be probed, a new agent has the sizes of the last one.
	narrow(20, 0)
	_ = c.stopAgent(syscall.SIGTERM) // its exit status is not the subject
	c.host.Run(t, "ip", "route", "flush", "proto", "147", "dev", c.wgName)
	c.startAgent()
	c.eventually("the size outlives the agent", func() error { return routeHas(c, b, 1424) })

	// The home's line is repaired, and the relay's becomes the small one.
	narrow(1, 1400)
	for _, m := range machines {
		for _, to := range machines {
			if to != m { // the traffic that prompts a search
				m.background(m.host, "ping", "-q", "-s", "1000", "-i", "0.5", address[to])
			}
		}
	}
	adapts(server, 1328, 0)
	narrow(1, 1500)
	// A search sends one larger probe, so each loss postpones the rise by the 20 s between searches.
	adapts(server, 1440, 3*20*time.Second)
}
