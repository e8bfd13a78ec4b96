package noderules

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// mixedLinks has every kind of interface, and every kind of address in the three networks of mixedHost.
var mixedLinks = []link{
	{"stellar0", true, []string{"10.208.0.2", "10.208.0.3"}},
	{"veth-connected", true, []string{"10.223.0.3"}},
	{"veth-first", true, []string{"10.223.0.2"}},
	{"veth-second", true, []string{"10.223.64.1"}},
	{"br-st0123456789", false, []string{"10.223.0.129", "10.223.0.1"}}, // Docker's address and the lease of one container.
	{"br-stsecond", false, []string{"10.223.64.129"}},
	{"br-storphaned", false, []string{"10.209.0.129", "10.99.0.129"}},
	{"br-plain", false, []string{"172.18.0.2"}},
	{"docker0", false, []string{"172.17.0.2"}},
	{"stellar-wg", false, []string{"10.208.8.2", "10.223.2.1", "10.208.0.200"}}, // A peer's containers, and a WireGuard client.
	{"eth0", false, []string{
		"10.208.4.1", "10.208.4.2", "10.223.1.1", "10.223.65.1", // A peer on the LAN, and its containers.
		"10.208.4.200",             // A WireGuard client of that peer.
		"10.208.8.3", "10.223.2.2", // The routes into the tunnel are gone for these containers.
		"10.208.12.2", "10.223.3.1", // No member has these addresses.
		"192.168.1.7", "203.0.113.7", // The default network allows only the first of these sources.
	}},
	{"eth1", false, []string{"10.223.1.2"}}, // This interface is not an uplink.
}

// mixedHost has containers of both engines, a peer on the LAN, and a peer behind the tunnel.
func mixedHost() Node {
	n := dockerHost()
	n.Networks.Named[1].Internal = true
	n.Networks.Grants = []Grant{{From: n.Range, To: n.Networks.Named[1].Prefix, Protocol: unix.IPPROTO_TCP, Port: 80}}
	n.Endpoints = map[string]Endpoint{"veth-first": endpoint("10.223.0.2", true), "veth-second": endpoint("10.223.64.1", true)}
	n.Endpoints["veth-beside"], n.Endpoints["veth-connected"] = secondary("10.208.0.3", false), secondary("10.223.0.3", true)
	n.OtherClients = []netip.Addr{addr("10.208.4.200")}
	n.Docker.Bridges = append(n.Docker.Bridges, DockerBridge{Name: "br-stsecond", Pool: prefix("10.223.64.128/25"), Prefixes: prefixes("10.223.64.0/18")})
	n.Agents = append(n.Agents, netip.MustParseAddrPort("10.208.4.1:9640"))
	tunnelled := prefixes("10.208.8.0/22", "10.223.2.0/24")
	n.TunnelTo, n.TunnelFrom = tunnelled, tunnelled
	n.Ingress.Members, n.Ingress.Remote = slices.Concat(n.Ingress.Members, tunnelled), slices.Concat(n.Ingress.Remote, tunnelled)
	return n
}

func secondary(address string, routed bool) Endpoint {
	e := endpoint(address, routed)
	e.Secondary = true
	return e
}

// addNetworks adds named networks in which the node has subnets.
func addNetworks(n *Node, count int) {
	var added []Network
	for i := range count {
		added = append(added, network(fmt.Sprintf("10.222.%d.0/23", 4*i), fmt.Sprintf("10.222.%d.0/24", 4*i)))
	}
	n.Networks.Named = append(added, n.Networks.Named...)
}

// allPackets returns a packet for each combination of incoming interface, source, destination and port.
func allPackets(links []link, ipv6 bool, ports ...uint16) (packets []packet) {
	var addrs []string
	for _, l := range links {
		addrs = append(addrs, l.addrs...)
	}
	for _, l := range links {
		for _, from := range addrs {
			for _, to := range addrs {
				for _, port := range ports {
					packets = append(packets, packet{l.name, from, to, port, ipv6})
				}
			}
		}
	}
	return packets
}

// TestShortcutsChangeNoVerdict checks that the same packets reach iptables, and with the same marks, whether or not
// the ruleset has shortcuts.
func TestShortcutsChangeNoVerdict(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Node){
		"two networks":   func(*Node) {},
		"many networks":  func(n *Node) { addNetworks(n, maxComparisons) },
		"any source":     func(n *Node) { n.Ingress, n.Docker.NoGuests = nil, nil },
		"without Docker": func(n *Node) { n.Docker, n.Opened = nil, Opened{IPv4: []string{"eth0", "stellar-wg"}} },
		"IPv6":           func(n *Node) { n.ClusterIPv6 = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := mixedHost()
			change(&n)
			compareVerdicts(t, n, allPackets(mixedLinks, n.ClusterIPv6, 80, n.AgentPorts[0].Port(), translatedPort))
		})
	}
}

func compareVerdicts(t *testing.T, n Node, packets []packet) {
	r := newRouter(t, mixedLinks)
	w := startWriter(t, r.NetNS, n)
	passed := func(shortcuts bool) map[packet]string {
		b := newBuilder(n)
		b.shortcuts = shortcuts
		if err := w.section.Sync(b.tables(), b.elements); err != nil {
			t.Fatal(err)
		}
		if listed := r.Run(t, "nft", "list chain ip stellar forward"); strings.Contains(listed, shortcutPrefix) != shortcuts {
			t.Fatalf("with shortcuts = %t, the kernel has:\n%s", shortcuts, listed)
		}
		r.send(t, packets)
		return r.passed(t, packets)
	}
	with, without := passed(true), passed(false)
	for _, port := range []uint16{80, translatedPort} {
		if allowed := (packet{"veth-first", "10.223.0.2", "10.223.2.1", port, n.ClusterIPv6}); without[allowed] == "" {
			t.Errorf("%+v was dropped inside its network", allowed)
		}
	}
	if forbidden := (packet{"veth-first", "10.223.0.2", "10.223.64.1", 80, n.ClusterIPv6}); without[forbidden] != "" {
		t.Errorf("%+v has passed between two networks", forbidden)
	}
	approved := fmt.Sprintf("0x%08x", layout.ApprovedMark)
	for _, p := range packets {
		// acceptOnBridge does not look for destination NAT. It may therefore approve a packet for a published port,
		// but only if the full checks approve a direct packet between the same two containers.
		direct := packet{p.in, p.from, p.to, 80, p.ipv6}
		approvedLikeDirect := p.port == translatedPort && without[p] != "" && with[p] == approved && without[direct] == approved
		if with[p] != without[p] && !approvedLikeDirect {
			t.Errorf("%+v: %s with shortcuts, %s without", p, cmp.Or(with[p], "dropped"), cmp.Or(without[p], "dropped"))
		}
	}
}

// withBridges returns mixedHost with further managed bridges. It also returns mixedLinks with those bridges, and a packet
// inside each.
func withBridges(count int) (n Node, links []link, packets []packet) {
	n, links = mixedHost(), slices.Clone(mixedLinks)
	addNetworks(&n, count)
	for i, w := range n.Networks.Named[:count] {
		name, pool := fmt.Sprint("br-stmore", i), netip.PrefixFrom(w.Subnet.Addr(), 25)
		from, to := fmt.Sprintf("10.222.%d.2", 4*i), fmt.Sprintf("10.222.%d.3", 4*i)
		n.Docker.Bridges = append(n.Docker.Bridges, DockerBridge{Name: name, Pool: pool, Prefixes: w.Prefixes})
		links = append(links, link{name, false, []string{from, to}})
		packets = append(packets, packet{in: name, from: from, to: to, port: 80})
	}
	return n, links, packets
}

// TestBridgesShareShortcut checks that further managed bridges add no rule to the chain "forward", and that each
// bridge's packets still take the shortcut.
func TestBridgesShareShortcut(t *testing.T) {
	t.Parallel()
	one, _, _ := withBridges(1)
	many, links, packets := withBridges(20)
	r := newRouter(t, links)
	countRules := func() int { return strings.Count(r.Run(t, "nft", "list chain ip stellar forward"), " comment ") }
	w := startWriter(t, r.NetNS, one)
	before := countRules()
	mustUpdate(t, w, func(n *Node) { *n = many })
	if after := countRules(); after != before {
		t.Errorf("the chain has %d rules with 20 further bridges, and %d with one", after, before)
	}
	r.Run(t, "nft", "insert rule ip stellar docker drop")
	r.send(t, packets)
	if passed := r.passed(t, packets); len(passed) != len(packets) {
		t.Errorf("only these packets have taken a shortcut: %v", passed)
	}
}
