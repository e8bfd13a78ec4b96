package noderules

import (
	"net/netip"
	"slices"
	"testing"
)

// TestOnlyMembersReachTunnelledHosts sends packets to a node behind the tunnel, on a host whose networks admit any source.
func TestOnlyMembersReachTunnelledHosts(t *testing.T) {
	t.Parallel()
	const (
		peer, broadcast, peersContainer = "10.208.8.1", "10.208.11.255", "10.208.8.2"
		unlistedPeer, peerOnLAN         = "10.208.16.1", "10.208.4.1"
		plain, connected                = "172.17.0.2", "172.18.0.2"
	)
	links := append(slices.Clone(mixedLinks), link{"podman0", false, []string{"10.88.0.2"}})
	tunnel := slices.IndexFunc(links, func(l link) bool { return l.name == "stellar-wg" })
	links[tunnel].addrs = slices.Concat(links[tunnel].addrs, []string{peer, broadcast, unlistedPeer})
	n := mixedHost()
	n.Ingress, n.NodeAddrs = nil, []netip.Addr{addr(peerOnLAN), addr(peer)}
	n.TunnelTo = append(n.TunnelTo, prefix("10.208.16.0/22"))
	n.ForeignLinks = []ForeignLink{{Ingress: "br-plain", MAC: endpoint(connected, true).MAC}}

	allowed := []packet{
		{in: "stellar0", from: "10.208.0.2", to: peer},
		{in: "veth-first", from: "10.223.0.2", to: peer},
		{in: "br-st0123456789", from: "10.223.0.129", to: peer},
		{in: "br-plain", from: connected, to: peer},
		{in: "stellar-wg", from: "10.208.0.200", to: peer}, // a WireGuard client
		{in: "stellar-wg", from: unlistedPeer, to: peer},   // relayed
		{in: "docker0", from: plain, to: peer, port: translatedPort},
		{in: "docker0", from: plain, to: peersContainer},
		{in: "docker0", from: plain, to: peerOnLAN},
		{in: "docker0", from: plain, to: "192.168.1.7"},
		{in: "docker0", from: plain, to: "203.0.113.7"},
	}
	forbidden := []packet{
		{in: "docker0", from: plain, to: peer},
		{in: "docker0", from: plain, to: broadcast},
		{in: "docker0", from: plain, to: unlistedPeer},
		{in: "docker0", from: "10.208.0.2", to: peer}, // with the address of a member
		{in: "docker0", from: connected, to: peer},
		{in: "br-plain", from: "172.18.0.3", to: peer},
		{in: "podman0", from: "10.88.0.2", to: peer},
	}
	packets := slices.Concat(allowed, forbidden)
	r := newRouter(t, links)
	startWriter(t, r.NetNS, n)
	r.send(t, packets)
	passed := r.passed(t, packets)
	for _, p := range packets {
		if got, want := passed[p] != "", slices.Contains(allowed, p); got != want {
			t.Errorf("%+v: passed is %t, want %t", p, got, want)
		}
	}
}

// TestConnectedContainerReachesNodes checks that --allow-from none, which covers the nodes' subnets, keeps a container of
// a connected network only from the containers there.
func TestConnectedContainerReachesNodes(t *testing.T) {
	t.Parallel()
	const connected = "172.18.0.2"
	n := mixedHost()
	n.Ingress.Allowed, n.Ingress.DefaultSources = nil, nil
	n.ForeignLinks = []ForeignLink{{Ingress: "br-plain", MAC: endpoint(connected, true).MAC}}
	toNode := packet{in: "br-plain", from: connected, to: "10.208.4.1"}
	packets := []packet{toNode, {in: "br-plain", from: connected, to: "10.208.4.2"}, {in: "br-plain", from: "172.18.0.3", to: toNode.to}}
	r := newRouter(t, mixedLinks)
	startWriter(t, r.NetNS, n)
	r.send(t, packets)
	if passed := r.passed(t, packets); len(passed) != 1 || passed[toNode] == "" {
		t.Errorf("these packets have passed: %v", passed)
	}
}
