package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

// plugIn creates a bridge in 192.168.9.0/24, and returns a namespace that is plugged into the named port.
func (b *bed) plugIn(bridge, port string) *testx.NetNS {
	b.t.Helper()
	ns := testx.NewNetNS(b.t)
	b.host.Run(b.t, "sh", "-ec", fmt.Sprintf(`ip link add %[1]s type bridge; ip address add 192.168.9.1/24 dev %[1]s; ip link set %[1]s up
		ip link add %[2]s type veth peer name eth0 netns %[3]s; ip link set %[2]s master %[1]s up; sysctl -qw net.ipv4.ip_forward=1`, bridge, port, ns.Name))
	ns.Run(b.t, "sh", "-ec", "ip address add 192.168.9.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.9.1")
	return ns
}

func awaitPing(t *testing.T, from *testx.NetNS, to string, want bool) {
	t.Helper()
	wait.Until(t, "ping of "+to, func() error {
		if _, err := from.Output("ping", "-n", "-c", "1", "-W", "0.5", to); (err == nil) != want {
			return errors.Join(fmt.Errorf("got an answer: %t, want %t", err == nil, want), err)
		}
		return nil
	})
}

// TestLookalike: a bridge named br-storage follows --allow-from like any other, also on a host with Docker's rules.
func TestLookalike(t *testing.T) {
	t.Parallel()
	b := newIngressBed(t, routedMode)
	b.host.Run(t, "ip", "link", "add", meshBridge, "type", "bridge")
	b.setIngress(b.limited())
	b.attach("172.16.0.2")
	b.attach("172.31.240.1")
	b.run()
	device := b.plugIn("br-storage", "storage0")
	awaitPing(t, device, "172.16.0.2", true)
	awaitPing(t, device, "172.31.240.1", false)
	if err := nftsave.RoundTrip(t, b.host); err != nil {
		t.Error(err)
	}
}

// TestGuestsOnCustomBridge: NoGuests covers a Docker bridge with a name of the user's choice, but no other program's bridge.
func TestGuestsOnCustomBridge(t *testing.T) {
	t.Parallel()
	const closed, open = "172.31.192.2", "172.31.240.1"
	for port, isDockers := range map[string]bool{"veth0a1b2c3": true, "veth0a1b2c3d": false} {
		t.Run(port, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, routedMode).ensure()
			b.setNetworks([]NetworkSpec{mesh, staging})
			b.attach(closed)
			b.attach(open)
			b.run()
			guest := b.plugIn("lab0", port)
			awaitPing(t, guest, open, true)
			awaitPing(t, guest, closed, !isDockers)
			for to, want := range map[string]bool{closed: isDockers, open: false} {
				if bridge, err := b.n.BlockedGuest(netip.MustParseAddr("192.168.9.2"), netip.MustParseAddr(to)); (bridge == "lab0") != want || err != nil {
					t.Errorf("BlockedGuest for %s = %q, %v", to, bridge, err)
				}
			}
		})
	}
}

// TestCustomBridgeOutlastsPorts: a restarted agent keeps the rule for a bridge whose containers are stopped.
func TestCustomBridgeOutlastsPorts(t *testing.T) {
	t.Parallel()
	b := newBed(t, routedMode).ensure()
	guest := b.plugIn("lab0", "veth0a1b2c3")
	b.setNetworks([]NetworkSpec{mesh, staging})
	b.attach("172.31.192.2")
	b.attach("172.31.240.1")
	b.host.Run(t, "ip", "link", "set", "veth0a1b2c3", "nomaster")
	b.nextProcess().ensure().setNetworks([]NetworkSpec{mesh, staging})
	b.host.Run(t, "ip", "link", "set", "veth0a1b2c3", "master", "lab0")
	awaitPing(t, guest, "172.31.240.1", true)
	awaitPing(t, guest, "172.31.192.2", false)
}
