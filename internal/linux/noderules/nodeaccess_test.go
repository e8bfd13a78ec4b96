package noderules

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

// TestGuestsReachNoOtherHost sends packets to two other nodes, on a host whose networks admit any source. It covers the
// senders that the whole-node tests lack: other programs' bridges, forged sources, and nodes that a reboot has forgotten.
func TestGuestsReachNoOtherHost(t *testing.T) {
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

	untagged := []packet{
		{in: "stellar0", from: "10.208.0.2", to: peerOnLAN},
		{in: "stellar-wg", from: "10.208.0.200", to: peer}, // a WireGuard client
		{in: "stellar-wg", from: unlistedPeer, to: peer},   // relayed
		{in: "docker0", from: plain, to: peer, port: translatedPort},
		{in: "docker0", from: plain, to: peersContainer},
		{in: "docker0", from: plain, to: peerOnLAN},
		{in: "docker0", from: plain, to: "203.0.113.7"},
	}
	tagged := []packet{
		{in: "stellar0", from: "10.208.0.2", to: peer},
		{in: "stellar0", from: "10.208.0.3", to: peerOnLAN},
		{in: "veth-first", from: "10.223.0.2", to: peer},
		{in: "br-st0123456789", from: "10.223.0.129", to: peer},
		{in: "br-plain", from: connected, to: peer},
		{in: "br-plain", from: connected, to: peerOnLAN},
	}
	packets := slices.Concat(untagged, tagged, []packet{
		{in: "stellar0", from: "10.208.0.2", to: broadcast},
		{in: "stellar0", from: "10.208.0.2", to: unlistedPeer},
		{in: "docker0", from: plain, to: peer},
		{in: "docker0", from: plain, to: broadcast},
		{in: "docker0", from: plain, to: unlistedPeer},
		{in: "docker0", from: plain, to: "10.208.4.200"}, // the WireGuard client of the peer on the LAN
		{in: "docker0", from: "10.208.0.2", to: peer},    // with the address of a member
		{in: "docker0", from: connected, to: peer},
		{in: "br-plain", from: "172.18.0.3", to: peer},
		{in: "podman0", from: "10.88.0.2", to: peer},
	})
	r := newRouter(t, links)
	w := startWriter(t, r.NetNS, n)
	mustPass := func(situation string, want []packet) {
		t.Helper()
		r.send(t, packets)
		passed := r.passed(t, packets)
		for _, p := range packets {
			if got := passed[p] != ""; got != slices.Contains(want, p) {
				t.Errorf("%s: %+v: passed is %t", situation, p, got)
			}
		}
	}
	mustPass("with tags", slices.Concat(untagged, tagged))

	refuseRewrite := func(refused bool) {
		if err := w.Update(func(n *Node) { n.RewriteRefused = refused }); err != nil {
			t.Fatal(err)
		}
	}
	refuseRewrite(true)
	mustPass("on a host that cannot tag", untagged)

	refuseRewrite(false)
	r.Run(t, "nft", fmt.Sprintf("insert rule inet observer record ip dscp %d drop", containerDSCP))
	mustPass("behind a receiver", untagged)
}

// TestSecondaryOutlivesItsOldInterface restarts a container, whose new interface gets the address before the old one is gone.
func TestSecondaryOutlivesItsOldInterface(t *testing.T) {
	t.Parallel()
	const address = "10.223.0.3"
	n := mixedHost()
	delete(n.Endpoints, "veth-connected")
	r := newRouter(t, mixedLinks)
	w := startWriter(t, r.NetNS, n)
	toContainer, toInternet := packet{in: "veth-connected", from: address, to: "10.223.1.1"}, packet{in: "veth-connected", from: address, to: "203.0.113.7"}
	check := func(step string, err error, wantInternet bool) {
		t.Helper()
		packets := []packet{toContainer, toInternet}
		r.send(t, packets)
		if passed := r.passed(t, packets); err != nil || passed[toContainer] == "" || (passed[toInternet] != "") != wantInternet {
			t.Fatalf("%s: error %v, and these packets have passed: %v", step, err, passed)
		}
	}
	check("two interfaces", errors.Join(w.Admit("veth-old", secondary(address, true)), w.Admit("veth-connected", secondary(address, true))), false)
	check("without the old interface", w.Revoke("veth-old"), false)
	installed, err := w.Installed(n.Host)
	if err != nil || !installed.Endpoints["veth-connected"].Secondary {
		t.Errorf("the next agent would read %+v, with error %v", installed.Endpoints, err)
	}
	check("another container at the address", errors.Join(w.Revoke("veth-connected"), w.Admit("veth-connected", endpoint(address, true))), true)
}

// TestConnectedContainerReachesMetrics checks that --allow-from none, which covers the nodes' subnets, lets the requests
// of a connected network's container pass to a node, which then decides on them.
func TestConnectedContainerReachesMetrics(t *testing.T) {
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
