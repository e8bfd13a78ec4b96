package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
)

func idOf(name string) ipam.NodeID { return ipam.NodeID(strings.Repeat(name, 32)) }

// twoHomes has the server a behind a 1:1 NAT, b and c in one home, d with c's address in another,
// and the networks e and, internal, f.
func twoHomes(t *testing.T) *ipam.State {
	t.Helper()
	commands := []ipam.Command{ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22}}
	for _, n := range []struct{ name, advertised, link, lan string }{
		{"a", "192.0.2.1", "10.0.0.5", ""}, {"b", "192.168.1.2", "192.168.1.2", "b"}, {"c", "192.168.1.3", "192.168.1.3", "b"}, {"d", "192.168.1.3", "192.168.1.3", "d"},
	} {
		id := idOf(n.name)
		facts := ipam.Facts{Node: id, Key: [32]byte{n.name[0]}, Port: 9640, Link: netip.MustParseAddr(n.link), Hidden: n.lan != ""}
		if n.lan != "" {
			facts.LAN = string(idOf(n.lan))
		}
		commands = append(commands, ipam.RegisterNode{Node: id, Name: n.name, Mode: ipam.ModeBridge, Address: n.advertised + ":9640"},
			ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork}, ipam.SetFacts{Facts: facts})
	}
	commands = append(commands, ipam.CreateNetwork{Name: "e", Prefix: netip.MustParsePrefix("172.30.0.0/20"), SubnetBits: 26, Namespaces: "default"},
		ipam.CreateNetwork{Name: "f", Prefix: netip.MustParsePrefix("172.31.0.0/20"), SubnetBits: 26, Namespaces: "default", Internal: true})
	s := ipam.New()
	for _, c := range commands {
		data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if out, err := s.Apply(s.Index()+1, data); err != nil || out.Results[0].Err != nil {
			t.Fatalf("%+v: %v %+v", c, err, out.Results)
		}
	}
	return s
}

// TestDialAddress: no node is looked for at a private address behind another NAT.
func TestDialAddress(t *testing.T) {
	t.Parallel()
	s := twoHomes(t)
	for _, tt := range []struct{ from, to, dial, ping string }{
		{"b", "a", "192.0.2.1:9640", "172.16.0.1"}, {"b", "c", "192.168.1.3:9640", "172.16.8.1"}, {"b", "d", "", "172.16.12.1"}, {"a", "b", "", "172.16.4.1"},
	} {
		m, _ := s.Node(idOf(tt.to))
		want, _ := netip.ParseAddrPort(tt.dial)
		if dial, ping := dialAddress(s, idOf(tt.from), m), hostTarget(s, m); dial != want || ping.String() != tt.ping {
			t.Errorf("%s dials %s at %s and pings %s, want %q and %s", tt.from, tt.to, dial, ping, tt.dial, tt.ping)
		}
	}
}

// TestWallToNode: a trace treats a node's subnet address as the rules do.
func TestWallToNode(t *testing.T) {
	t.Parallel()
	plan := networks.PlanOf(twoHomes(t), idOf("a"))
	for _, tt := range []struct {
		from     string
		sameNode bool
		mend     string
	}{{"172.30.0.1", false, ""}, {"172.31.0.1", true, ""}, {"172.31.0.1", false, "stellar network set f --internal=false"}} {
		w := isolationOf(plan, &trace.Facts{
			Local:  api.TraceEnd{Kind: api.TraceContainer, Address: netip.MustParseAddr(tt.from)},
			Remote: api.TraceEnd{Kind: api.TraceHost, Address: netip.MustParseAddr("172.16.4.1")}, SameNode: tt.sameNode,
		})
		if w.Fix.Text != tt.mend {
			t.Errorf("%+v: %+v", tt, w)
		}
	}
}
