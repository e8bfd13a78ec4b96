//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// guest is the network namespace of a container.
type guest struct {
	ns   *testx.NetNS
	addr netip.Addr
}

func (p guest) to(server guest) flow { return flow{p.ns, server.ns, server.addr} }

// byHand builds Stellar's two topologies on two hosts with ip(8) alone: without rules, and so
// without connection tracking.
func byHand(b *testing.B) (bridged, routed paths) {
	b.Helper()
	var onBridge, onLink [2][2]guest
	for i, host := range testx.NewLAN(b, 2).Hosts {
		host.Run(b, "sh", "-ec", fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1
			ip route add 10.77.%[2]d.0/24 via 192.0.2.%[2]d
			ip link add br0 up type bridge; ip address add 10.77.%[1]d.1/25 dev br0`, i+1, 2-i))
		for k := range 2 {
			onBridge[i][k] = handBridged(b, host, "br0", netip.MustParsePrefix(fmt.Sprintf("10.77.%d.%d/25", i+1, k+2)), 1500)
			onLink[i][k] = handRouted(b, host, netip.MustParseAddr(fmt.Sprintf("10.77.%d.%d", i+1, k+200)))
		}
	}
	return pathsOf(onBridge), pathsOf(onLink)
}

// handOverlay returns two hosts, and the way between their containers through a VXLAN.
func handOverlay(b *testing.B) (way, []*testx.NetNS) {
	b.Helper()
	hosts := testx.NewLAN(b, 2).Hosts
	var guests [2]guest
	for i, host := range hosts {
		addVXLAN(b, host, i, "10.78")
		host.Run(b, "sh", "-ec", fmt.Sprintf("ip link add br0 up type bridge; ip address add 10.78.%d.1/24 dev br0", i+1))
		guests[i] = handBridged(b, host, "br0", netip.MustParsePrefix(fmt.Sprintf("10.78.%d.2/24", i+1)), vxlanMTU)
	}
	hears(b, guests[1].ns)
	return way{from: guests[0].ns, to: guests[1].addr.String()}, hosts
}

const vxlanMTU = 1450

// addVXLAN routes the other host's subnet of a /16 through a VXLAN, as flannel does. The i-th host
// has the subnet NETWORK.I+1.0/24.
func addVXLAN(b *testing.B, host *testx.NetNS, i int, network string) {
	b.Helper()
	host.Run(b, "sh", "-ec", fmt.Sprintf(`sysctl -qw net.ipv4.ip_forward=1
		ip link add vx0 address 02:00:00:00:00:0%[2]d up type vxlan id 7 remote 192.0.2.%[3]d dstport 4789 dev eth0
		ip address add %[1]s.%[2]d.0/32 dev vx0
		ip route add %[1]s.%[3]d.0/24 via %[1]s.%[3]d.0 dev vx0 onlink
		ip neighbour add %[1]s.%[3]d.0 lladdr 02:00:00:00:00:0%[3]d dev vx0 nud permanent`, network, i+1, 2-i))
}

// handBridged is a container on a bridge that has the first address of its subnet.
func handBridged(b *testing.B, host *testx.NetNS, bridge string, addr netip.Prefix, mtu int) guest {
	b.Helper()
	p, link := handGuest(b, host, addr.Addr())
	host.Run(b, "ip", "link", "set", link, "mtu", fmt.Sprint(mtu), "master", bridge, "up")
	p.ns.Run(b, "sh", "-ec", fmt.Sprintf("ip link set eth0 mtu %d; ip address add %s dev eth0; ip route add default via %s", mtu, addr, addr.Masked().Addr().Next()))
	return p
}

// handRouted is a container that is routed without a bridge.
func handRouted(b *testing.B, host *testx.NetNS, addr netip.Addr) guest {
	b.Helper()
	const gateway = "02:00:0a:4d:00:fe"
	p, link := handGuest(b, host, addr)
	host.Run(b, "sh", "-ec", fmt.Sprintf("ip link set %[1]s address %[2]s up; ip route add %[3]s dev %[1]s", link, gateway, addr))
	p.ns.Run(b, "sh", "-ec", fmt.Sprintf(`ip address add %s/32 dev eth0; ip route add default via 169.254.1.1 dev eth0 onlink
		ip neighbour add 169.254.1.1 lladdr %s dev eth0 nud permanent`, addr, gateway))
	return p
}

// handGuest makes a namespace with eth0, and returns the name of the host's end too.
func handGuest(b *testing.B, host *testx.NetNS, addr netip.Addr) (guest, string) {
	b.Helper()
	ns, link := testx.NewNetNS(b), fmt.Sprint("veth", addr.As4()[3])
	host.Run(b, "ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", ns.Name)
	ns.Run(b, "ip", "link", "set", "eth0", "up")
	return guest{ns, addr}, link
}

// hears starts a server in a namespace, for the length of the test.
func hears(b testing.TB, ns *testx.NetNS, prefix ...string) {
	b.Helper()
	args := append(prefix, "iperf3", "-s", "-p", iperfPort)
	cmd, start := ns.Command(args[0], args[1:]...)
	if err := start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}
