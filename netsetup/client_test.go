package netsetup

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestClients: an address of the subnet that is behind the tunnel is a client's. It reaches the
// containers of the network, whatever iptables drops. Only nodes reach the client.
func TestClients(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		const tunnel, addr = "wg0", "172.16.0.99"
		b := newBed(t, mode, func(c *Config) { c.Tunnel, c.Uplinks = tunnel, []string{tunnel} })
		// In the tunnel's place, a wire on which nobody is asked for his hardware address.
		laptop := testx.NewNetNS(t)
		b.host.Run(t, "ip", "link", "add", tunnel, "type", "veth", "peer", "name", tunnel, "netns", laptop.Name)
		for _, end := range []*testx.NetNS{b.host, laptop} {
			end.Run(t, "ip", "link", "set", tunnel, "address", "02:00:00:00:00:01", "arp", "off", "up")
		}
		b.host.Run(t, "ip", "address", "add", "172.16.0.0/32", "dev", tunnel)
		laptop.Run(t, "ip", "address", "add", addr+"/32", "dev", tunnel)
		laptop.Run(t, "ip", "route", "add", "default", "dev", tunnel)
		b.host.Run(t, "iptables-nft", "-P", "FORWARD", "DROP")
		b.ensure()
		b.host.Run(t, "ip", "route", "add", addr, "dev", tunnel)
		c := b.attach("172.16.0.2")

		b.lan.Outside.Run(t, "ip", "address", "add", "172.16.8.9/32", "dev", "lan")
		b.lan.Outside.Run(t, "ip", "route", "add", "172.16.0.0/22", "via", "192.0.2.1")
		b.host.Run(t, "ip", "route", "add", "172.16.8.0/22", "via", "192.0.2.254")
		ping := func(from *testx.NetNS, timeout string, args ...string) bool {
			_, err := from.Output("ping", append([]string{"-n", "-c", "1", "-W", timeout}, args...)...)
			return err == nil
		}
		if _, err := c.output("ping", "-n", "-c", "1", "-W", "1", addr); err == nil {
			t.Error("a container reaches the client")
		}
		for _, to := range []string{"172.16.0.2", "172.16.8.9"} {
			if !ping(laptop, pingTimeout, to) {
				t.Errorf("the client does not reach %s", to)
			}
		}
		if ping(b.lan.Outside, "1", "-I", "172.16.8.9", addr) {
			t.Error("a container of another node reaches the client")
		}
		if err := b.n.SetNodeAddresses(t.Context(), []netip.Addr{netip.MustParseAddr("172.16.8.9")}, nil, true); err != nil {
			t.Fatal(err)
		}
		if !ping(b.lan.Outside, pingTimeout, "-I", "172.16.8.9", addr) {
			t.Error("another node does not reach the client")
		}
		if ping(b.lan.Outside, "1", "-I", "192.0.2.254", addr) {
			t.Error("somebody outside the network reaches the client")
		}
		b.lan.Outside.Run(t, "nft", "add table ip seen; add chain ip seen in { type filter hook input priority 0; }; add rule ip seen in ip daddr 192.0.2.254 icmp type echo-request counter")
		replied := ping(laptop, "1", "192.0.2.254")
		if out := b.lan.Outside.Run(t, "nft", "list", "table", "ip", "seen"); replied || !strings.Contains(out, "packets 0 ") {
			t.Errorf("the client reaches what is outside the network: %s", out)
		}

		// A network outside the cluster's range: open by a grant, closed without one and once removed.
		big := NetworkSpec{Name: "big", Prefix: netip.MustParsePrefix("10.99.0.0/16"), Subnet: netip.MustParsePrefix("10.99.0.0/26")}
		b.lan.Outside.Run(t, "ip", "address", "add", "10.99.0.66/32", "dev", "lan")
		b.host.Run(t, "ip", "route", "add", "10.99.0.64/26", "via", "192.0.2.254")
		for _, step := range []struct {
			networks []NetworkSpec
			grants   []Grant
			timeout  string
		}{{[]NetworkSpec{big}, nil, "1"}, {[]NetworkSpec{big}, []Grant{{From: b.n.cfg.Network, To: big.Prefix}}, pingTimeout}, {nil, nil, "1"}} {
			if err := b.n.SetNetworks(t.Context(), step.networks, step.grants); err != nil {
				t.Fatal(err)
			}
			if got := ping(laptop, step.timeout, "10.99.0.66"); got != (step.grants != nil) {
				t.Errorf("with networks %v and grants %v, the client reaches 10.99.0.66: %t", step.networks, step.grants, got)
			}
		}
	})
}
