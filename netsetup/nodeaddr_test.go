package netsetup

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestNodeAddresses: another node's subnet address reaches every network, and no container
// reaches that address through the tunnel. The container next to it gains nothing.
func TestNodeAddresses(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const tunnel, node, neighbour, unknown = "wg0", "172.16.4.1", "172.16.4.2", "10.77.0.2"
		b := newBed(t, mode, func(c *Config) {
			c.Tunnel, c.Uplinks, c.AgentPorts = tunnel, []string{tunnel}, []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:9642")}
		})
		peer := testx.NewNetNS(t)
		b.host.Run(t, "ip", "link", "add", tunnel, "type", "veth", "peer", "name", tunnel, "netns", peer.Name)
		for _, end := range []*testx.NetNS{b.host, peer} {
			end.Run(t, "ip", "link", "set", tunnel, "address", "02:00:00:00:00:01", "arp", "off", "up")
		}
		b.host.Run(t, "ip", "address", "add", "172.16.0.0/32", "dev", tunnel)
		for _, addr := range []string{node, neighbour, unknown} {
			peer.Run(t, "ip", "address", "add", addr+"/32", "dev", tunnel)
			b.host.Run(t, "ip", "route", "add", addr, "dev", tunnel)
		}
		peer.Run(t, "ip", "route", "add", "default", "dev", tunnel)
		internal := prod
		internal.Internal = true
		b.ensure().setNetworks([]NetworkSpec{staging, internal})
		first, named, closed := b.attach("172.16.0.2"), b.attach("172.31.240.1"), b.attach("10.99.0.1")
		set := func(complete bool, addrs ...netip.Addr) {
			t.Helper()
			if err := b.n.SetNodeAddresses(t.Context(), addrs, nil, complete); err != nil {
				t.Fatal(err)
			}
		}
		reaches := func(from string, to *container, want bool) {
			t.Helper()
			timeout := map[bool]string{true: pingTimeout, false: "0.3"}[want]
			if _, err := peer.Output("ping", "-n", "-c", "1", "-W", timeout, "-I", from, to.spec.Addr.String()); (err == nil) != want {
				t.Errorf("%s reaches %s: %t, want %t", from, to.spec.Addr, err == nil, want)
			}
		}
		refused := func(from *container, to string) {
			t.Helper()
			if _, err := from.output("ping", "-n", "-c", "1", "-W", "0.3", to); err == nil {
				t.Errorf("%s reaches %s", from.spec.Addr, to)
			}
		}

		set(true, netip.MustParseAddr(node), first.spec.Addr) // the second is from an outdated state
		reaches(node, named, true)
		reaches(node, closed, true)
		reaches(neighbour, named, false)
		refused(named, node)
		refused(first, node)
		refused(named, neighbour)
		refused(closed, node)
		refused(first, named.spec.Addr.String())

		var metrics net.Listener
		if err := b.host.Do(func() (err error) { metrics, err = net.Listen("tcp4", ":9642"); return err }); err != nil {
			t.Fatal(err)
		}
		defer metrics.Close()
		for from, timeout := range map[string]time.Duration{node: wait.Timeout, neighbour: 300 * time.Millisecond} {
			err := peer.Do(func() error {
				conn, err := (&net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp4", "172.16.0.0:9642")
				if err != nil {
					return err
				}
				return conn.Close()
			})
			if (err == nil) != (from == node) {
				t.Errorf("from %s to the agent's port: %v", from, err)
			}
		}

		// A network that has a route and no rules on this node: masquerading would make a node of
		// the container.
		peer.Run(t, "nft", "add table ip t; add chain ip t in { type filter hook input priority 0; }; add rule ip t in ip saddr 172.16.0.0 drop")
		mustPing(t, first, unknown)

		b.n = b.network()
		b.ensure()
		set(false)
		reaches(node, named, true)
		set(true)
		reaches(node, named, false)
	})
}
