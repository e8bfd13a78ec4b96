package reach

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// TestProbeTargets: a and b share a home, c is the public relay, and d is in another home.
func TestProbeTargets(t *testing.T) {
	f := newFixture(t)
	f.join("c")
	f.join("d")
	f.facts("a", nodeID("a"), true)
	f.facts("b", nodeID("a"), true)
	f.facts("c", nodeID("c"), false)
	f.facts("d", nodeID("d"), true)
	f.do(ipam.Set{Key: ipam.SettingRelay, Value: string(nodeID("c"))})
	targets := func(self string) (lines []string, all []monitor.Target) {
		w := routes.Wants{Peers: routes.PeersOf(f.state, nodeID(self)), Tunnel: routes.TunnelEnd{Source: netip.MustParseAddr("172.16.0.1")}}
		all = ProbeTargets(f.state, nodeID(self), w)
		for _, to := range all {
			lines = append(lines, fmt.Sprintf("%s %s %s %s %.1s", to.Name, to.Path, to.Addr, to.Interval, to.Relay))
		}
		return lines, all
	}
	for self, want := range map[string][]string{
		"a": {"b direct 172.16.4.1:9 30s ", "c tunnel 172.16.8.1:9 8s ", "d relay 172.16.12.1:9 30s c"},
		"c": {"a tunnel 172.16.0.1:9 30s ", "b tunnel 172.16.4.1:9 30s ", "d tunnel 172.16.12.1:9 30s "},
	} {
		if got, _ := targets(self); !slices.Equal(got, want) {
			t.Errorf("%s: %s", self, cmp.Diff(want, got))
		}
	}

	for i := range monitor.MaxMesh {
		id := ipam.NodeID(fmt.Sprintf("%032x", i+1))
		f.do(ipam.RegisterNode{Node: id, Name: fmt.Sprint("n", i), MachineID: string(id), Address: fmt.Sprintf("198.51.100.%d:9640", i+1), Version: "1", Mode: ipam.ModeBridge})
		f.do(ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	}
	_, all := targets("a")
	for _, to := range all {
		if (to.Interval > 0) != (to.Name == "c") {
			t.Errorf("in a large cluster: %+v", to)
		}
	}
}

// TestPlainProbeTargets: a probe on a plain path runs between the nodes' own subnets wherever both nodes can take part.
func TestPlainProbeTargets(t *testing.T) {
	t.Parallel()
	const agentPort = "192.0.2.7:9640 from invalid IP"
	for _, tt := range []struct {
		name   string
		mode   ipam.Mode
		tunnel bool   // the peer has WireGuard
		bridge string // of the probing node, which has no WireGuard
		want   string
	}{
		{"bridge", ipam.ModeBridge, false, "stellar0", "172.16.8.1:9 from 172.16.0.1"},
		{"routed", ipam.ModeRouted, true, "stellar0", "172.16.8.0:9 from 172.16.0.1"},
		{"the peer has no address", ipam.ModeRouted, false, "stellar0", agentPort},
		{"this node has no address", ipam.ModeBridge, false, "", agentPort},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.do(ipam.RegisterNode{Node: nodeID("c"), Name: "c", MachineID: "c", Address: "192.0.2.7:9640", Mode: tt.mode})
			f.do(ipam.ClaimSubnet{Node: nodeID("c"), Network: ipam.DefaultNetwork})
			if tt.tunnel {
				f.facts("c", "", false)
			}
			sub, _ := f.state.SubnetIn(ipam.DefaultNetwork, nodeID("c"))
			w := routes.Wants{Device: tt.bridge, Peers: []routes.Peer{{Node: "c", Subnet: sub.Prefix, Path: routes.Direct}}}
			to := ProbeTargets(f.state, nodeID("a"), w)[0]
			if got := fmt.Sprint(to.Addr, " from ", to.Source); got != tt.want {
				t.Errorf("the probe goes to %s, want %s", got, tt.want)
			}
		})
	}
}

// TestTraffic: only packets from the peer itself count, and no mere attempt at a handshake.
func TestTraffic(t *testing.T) {
	t.Parallel()
	targets := []monitor.Target{{ID: "a", Name: "a", Path: "tunnel"}, {ID: "b", Name: "b", Path: "relay"}}
	var traffic Traffic
	for _, step := range []struct {
		received int64
		heard    int
	}{{1000, 0}, {1000, 0}, {1032, 1}, {1032 + initiationSize, 0}, {0, 0}, {92, 1}} {
		u := traffic.Heard(targets, func() ([]tunnel.Contact, error) {
			return []tunnel.Contact{{Node: "a", Received: step.received}, {Node: "b", Received: step.received}}, nil
		})
		if len(u.Heard) != step.heard {
			t.Errorf("at %d bytes: %v", step.received, u.Heard)
		}
	}
}
