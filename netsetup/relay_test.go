package netsetup

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"
)

// TestRelayedSubnets: only the packets that the relay passes on from its tunnel leave the plain path.
func TestRelayedSubnets(t *testing.T) {
	t.Parallel()
	const tunnel = "stellar-wg"
	b := newBed(t, func(c *Config) { c.Tunnel, c.Uplinks = tunnel, []string{tunnel} })
	b.host.Run(t, "sh", "-ec", `ip tuntap add stellar-wg mode tun; ip link set stellar-wg up
		ip route add 172.16.4.0/22 via 192.0.2.2; ip route add 172.16.8.0/22 dev stellar-wg
		ip route add 172.16.0.99 dev stellar-wg; sysctl -qw net.ipv4.conf.all.rp_filter=1`)
	b.ensure()
	index, err := strconv.Atoi(strings.Split(b.host.Run(t, "ip", "-o", "link", "show", tunnel), ":")[0])
	if err != nil {
		t.Fatal(err)
	}
	relay := func(subnets ...netip.Prefix) {
		t.Helper()
		if err := b.n.SetRelayedSubnets(t.Context(), index, subnets); err != nil {
			t.Fatal(err)
		}
	}
	leavesBy := func(device, packet string) {
		t.Helper()
		if out, _ := b.host.Output("sh", "-c", "ip route get "+packet); !strings.Contains(out, " dev "+device+" ") {
			t.Errorf("%s does not leave by %s: %s", packet, device, out)
		}
	}
	const fromAfar = "172.16.4.2 from 172.16.8.2 iif stellar-wg"
	relay(netip.MustParsePrefix("172.16.4.0/22"))
	leavesBy(tunnel, fromAfar)
	leavesBy(tunnel, "172.16.8.2 from 172.16.4.2 iif stellar-wg")  // The reply passes the strict rp_filter.
	leavesBy("eth0", "172.16.4.2 from 172.16.0.99 iif stellar-wg") // a laptop
	leavesBy("eth0", "172.16.4.2")

	b.n.forwarding.relayed.Store(nil) // as after a restart of the agent
	if err := b.n.forwarding.sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	leavesBy(tunnel, fromAfar)

	relay()
	leavesBy("eth0", fromAfar)
	if out := b.host.Run(t, "sh", "-c", "ip rule; ip route show table all"); strings.Contains(out, strconv.Itoa(relayTable)) {
		t.Errorf("the table or its rule is left:\n%s", out)
	}
}
