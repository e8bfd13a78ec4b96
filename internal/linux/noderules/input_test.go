package noderules

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/linux/dnsrelay"
)

// hostAddrs lists the addresses of mixedHost itself. The first is on its uplink.
var hostAddrs = []string{"192.0.2.1", "10.208.0.1", "169.254.1.1", "10.223.0.128", "10.223.64.128", "172.17.0.1"}

const wireGuardPort = 51820

// newHost returns a router with hostAddrs, whose observer records the packets for the host.
func newHost(t *testing.T) router {
	t.Helper()
	r := newRouter(t, mixedLinks)
	r.Run(t, "nft", `add chain inet observer input { type filter hook input priority 0; policy drop; }
		add rule inet observer input add @seen { tcp sport . meta mark }`)
	for _, a := range hostAddrs {
		r.Run(t, "sh", "-ec", "ip address add $0 dev lo; ip address add $1 dev lo nodad", a, testIPv6.Addr(addr(a)).String())
	}
	return r
}

func packetsToHost(destinations []string, ipv6 bool, ports ...uint16) (packets []packet) {
	for _, l := range mixedLinks {
		for _, from := range l.addrs {
			for _, to := range destinations {
				for _, port := range ports {
					packets = append(packets, packet{l.name, from, to, port, ipv6})
				}
			}
		}
	}
	return packets
}

// TestInputGuardsChangeNoVerdict checks that the host receives the same packets as if every packet passed the checks.
func TestInputGuardsChangeNoVerdict(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Node){
		"mode bridge":       func(*Node) {},
		"mode routed":       func(n *Node) { n.Bridge, n.Gateway = "", n.NamedGateway },
		"without rewriting": func(n *Node) { n.RewriteRefused = true },
		"IPv6":              func(n *Node) { n.ClusterIPv6 = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := mixedHost()
			n.AgentPorts = append(n.AgentPorts, netip.MustParseAddrPort("192.0.2.1:7000"))
			n.NodeAddrs = append(n.NodeAddrs, addr("10.208.8.2"))
			delete(n.Endpoints, "veth-beside") // Secondary endpoints have a check before the guards.
			delete(n.Endpoints, "veth-connected")
			change(&n)
			r := newHost(t)
			startWriter(t, r.NetNS, n)
			packets := packetsToHost(hostAddrs, n.ClusterIPv6, dnsPort, 80, dnsrelay.Port, dnsOverTLSPort, 7000, 9640, n.ProbePort)
			r.send(t, packets)
			guarded := r.passed(t, packets)
			if len(guarded) == 0 || len(guarded) == len(packets) {
				t.Fatalf("%d of %d packets have passed", len(guarded), len(packets))
			}

			family := "ip"
			if n.ClusterIPv6 {
				family = "ip6"
			}
			r.Run(t, "nft", "insert rule "+family+" stellar input goto "+chainServices)
			r.send(t, packets)
			reportDifferences(t, packets, guarded, r.passed(t, packets))
		})
	}
}

// TestInputSkipsOtherPackets checks that packets to the host's other ports do not enter the chain with the checks.
func TestInputSkipsOtherPackets(t *testing.T) {
	t.Parallel()
	r := newHost(t)
	startWriter(t, r.NetNS, mixedHost())
	r.Run(t, "nft", "insert rule ip stellar "+chainServices+" drop")
	var packets []packet
	for _, port := range []uint16{22, 443, wireGuardPort} {
		packets = append(packets, packet{in: "eth0", from: "203.0.113.7", to: hostAddrs[0], port: port})
	}
	r.send(t, packets)
	if passed := r.passed(t, packets); len(passed) != len(packets) {
		t.Errorf("only these packets have skipped the checks: %v", passed)
	}
}
