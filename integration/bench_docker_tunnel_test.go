//go:build release

package integration

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// These are wg-quick's defaults on an Ethernet link.
const bareWireGuardPort, bareWireGuardMTU = 51820, 1420

// connectedByTunnel is like connectedBridges, but makes the two machines use the tunnel although they share a link.
func connectedByTunnel(b *testing.B, beds [2]*node) paths {
	beds[0].cli("cluster", "set", "encrypt=always", "--yes")
	awaitTunnels([]*node{beds[0], beds[1]})
	return connectedBridges(b, beds)
}

// bareWireGuard routes the Docker networks of two machines through a WireGuard tunnel, as an operator would without
// Stellar. It starts a client on one machine and a server on the other, and returns them as the pair to measure across machines.
//
// The tunnel's packets take the shortest way through iptables: they are not masqueraded, and the first rules accept them.
func bareWireGuard(b *testing.B, beds [2]*node) paths {
	subnets := [2]netip.Prefix{netip.MustParsePrefix("10.79.1.0/24"), netip.MustParsePrefix("10.79.2.0/24")}
	keys := [2]wgtypes.Key{newWireGuardKey(b), newWireGuardKey(b)}
	var guests [2]guest
	for i, bed := range beds {
		other := 1 - i
		bed.startWireGuard(keys[i], wgtypes.PeerConfig{
			PublicKey:  keys[other].PublicKey(),
			Endpoint:   net.UDPAddrFromAddrPort(netip.AddrPortFrom(beds[other].uplinkAddress(), bareWireGuardPort)),
			AllowedIPs: []net.IPNet{{IP: subnets[other].Addr().AsSlice(), Mask: net.CIDRMask(subnets[other].Bits(), 32)}},
		})
		bed.docker("network", "create", "--subnet", subnets[i].String(), "-o", "com.docker.network.bridge.enable_ip_masquerade=false",
			"-o", fmt.Sprint("com.docker.network.driver.mtu=", bareWireGuardMTU), meshNetwork)
		guests[i] = bed.startGuest(b, meshNetwork, "guest")
		// Docker 28 drops routed packets for a container's address in the table raw.
		bed.host.Run(b, "sh", "-ec", fmt.Sprintf(`ip route add %[2]s dev %[1]s
			iptables -I DOCKER-USER -i %[1]s -j ACCEPT
			iptables -I DOCKER-USER -o %[1]s -j ACCEPT
			if iptables -t raw -S | grep -q DROP; then iptables -t raw -I PREROUTING -i %[1]s -j ACCEPT; fi`, bed.wgName, subnets[other]))
	}
	beds[0].awaitPing("guest", guests[1].addr)
	return paths{1: guests[0].to(guests[1])}
}

func newWireGuardKey(b *testing.B) wgtypes.Key {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		b.Fatal(err)
	}
	return key
}

// startWireGuard configures the WireGuard interface of a machine that has no agent.
func (m *node) startWireGuard(key wgtypes.Key, peer wgtypes.PeerConfig) {
	m.t.Helper()
	if _, err := m.host.Output("ip", "link", "show", m.wgName); err != nil { // Only a device in user space exists already.
		m.host.Run(m.t, "ip", "link", "add", m.wgName, "type", "wireguard")
	}
	err := m.host.Do(func() error {
		client, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer client.Close()
		port := bareWireGuardPort
		return client.ConfigureDevice(m.wgName, wgtypes.Config{PrivateKey: &key, ListenPort: &port, Peers: []wgtypes.PeerConfig{peer}})
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.host.Run(m.t, "ip", "link", "set", m.wgName, "mtu", fmt.Sprint(bareWireGuardMTU), "up")
}
