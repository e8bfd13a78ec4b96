package node

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// TestOwnPorts checks the ports to which an external service of the host must never lead.
func TestOwnPorts(t *testing.T) {
	t.Parallel()
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName, cfg.Listen = t.TempDir(), "a", hostport.At(netip.MustParseAddrPort("192.0.2.1:9640"))
	cfg.MetricsListen, cfg.Web.Listen = hostport.At(netip.MustParseAddrPort("0.0.0.0:9100")), netip.MustParseAddrPort("0.0.0.0:8080")
	for tunnelPort, wantUDP := range map[uint16]uint16{0: 9640, 51820: 51820} {
		cfg.Tunnel.Port = tunnelPort
		n, err := New(Options{Config: cfg})
		if err != nil {
			t.Fatal(err)
		}
		ports := n.ownPorts()
		for _, want := range []external.PortRange{
			{Protocol: unix.IPPROTO_TCP, First: 9640}, {Protocol: unix.IPPROTO_TCP, First: 9100}, {Protocol: unix.IPPROTO_TCP, First: 8080},
			{Protocol: unix.IPPROTO_UDP, First: wantUDP},
		} {
			if !ports.Contains(want.Protocol, want.First) {
				t.Errorf("the agent's ports %s lack port %d of protocol %d", ports, want.First, want.Protocol)
			}
		}
	}
}

// TestPeerAddresses checks that a node in another home does not keep this node from adding a device with its address.
func TestPeerAddresses(t *testing.T) {
	t.Parallel()
	id := func(digit string) ipam.NodeID { return ipam.NodeID(strings.Repeat(digit, 32)) }
	state := ipam.New()
	mustApply(t, state, ipam.InitCluster{ClusterID: string(id("c")), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for _, n := range []struct{ digit, name, address, lan string }{
		{"1", "server", "1.2.3.4:9640", "a"},
		{"2", "home", "192.168.1.12:9640", "b"},
		{"3", "attic", "192.168.1.13:9640", "b"},
		{"4", "parents", "192.168.1.50:9640", "c"},
	} {
		mustApply(t, state,
			ipam.RegisterNode{Node: id(n.digit), Name: n.name, Address: n.address, Mode: ipam.ModeBridge},
			ipam.SetFacts{Facts: ipam.Facts{Node: id(n.digit), LAN: string(id(n.lan))}})
	}
	got := map[string]string{}
	for addr, name := range peerAddresses(state, id("2")) {
		got[addr.String()] = name
	}
	if diff := cmp.Diff(map[string]string{"1.2.3.4": "server", "192.168.1.13": "attic"}, got); diff != "" {
		t.Error(diff)
	}
}

func mustApply(t *testing.T, state *ipam.State, commands ...ipam.Command) {
	t.Helper()
	entry, err := ipam.Envelope{Commands: commands}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	outcome, err := state.Apply(state.Index()+1, entry)
	if err != nil {
		t.Fatal(err)
	}
	for _, result := range outcome.Results {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}
