package routes

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

// clusterOf makes the state of a cluster of nodes a, b, c, …, each written as the address by which
// all reach it, its address on its link, that link's name, and "hidden", "old" (without a
// tunnel), or "not-from:" with the names of the links from which a dial has failed.
func clusterOf(t *testing.T, nodes, settings []string) *ipam.State {
	t.Helper()
	id := func(i int) ipam.NodeID { return ipam.NodeID(strings.Repeat(string(rune('a'+i)), 32)) }
	lan := func(name byte) string {
		if name == 'a' {
			return ""
		}
		return string(id(int(name - 'a')))
	}
	s := ipam.New()
	do := func(c ipam.Command) {
		data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		out, err := s.Apply(s.Index()+1, data)
		if err != nil || out.Results[0].Err != nil {
			t.Fatal(err, out.Results)
		}
	}
	do(ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for i, text := range nodes {
		f := strings.Fields(text)
		do(ipam.RegisterNode{Node: id(i), Name: string(rune('a' + i)), MachineID: string(rune('a' + i)), Address: f[0] + ":9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge})
		do(ipam.ClaimSubnet{Node: id(i), Network: ipam.DefaultNetwork})
		if f[len(f)-1] == "old" {
			continue
		}
		facts := ipam.Facts{Node: id(i), Key: [32]byte{byte(i + 1)}, Port: 9640, Hidden: f[len(f)-1] == "hidden"}
		facts.Link, _ = netip.ParseAddr(f[1])
		facts.LAN = lan(f[2][0])
		if names, listed := strings.CutPrefix(f[len(f)-1], "not-from:"); listed {
			for _, name := range []byte(names) {
				facts.UnreachedFrom += ipam.LANsOf(lan(name))
			}
		}
		do(ipam.SetFacts{Facts: facts})
	}
	for _, set := range settings {
		key, value, _ := strings.Cut(set, "=")
		if key == ipam.SettingRelay {
			value = string(id(int(value[0] - 'a')))
		}
		if key == ipam.SettingEncrypt && value != ipam.EncryptAlways {
			do(ipam.SetEncrypt{Value: value})
			continue
		}
		do(ipam.Set{Key: key, Value: value})
	}
	return s
}

// TestClusters: how the nodes of clusters that people have reach each other. Each line of want is
// from a node to another: the path, and the next hop or where the tunnel calls.
func TestClusters(t *testing.T) {
	t.Parallel()
	type m = []string
	for _, tt := range []struct {
		name           string
		nodes, setting m
		want           m
	}{
		{"one switch", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a"}, nil, m{"ab direct 192.0.2.2", "ba direct 192.0.2.1"}},
		{"from before there were tunnels", m{"192.0.2.1 old", "192.0.2.2 old"}, nil, m{"ab direct 192.0.2.2"}},
		{"half upgraded", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 old"}, nil, m{"ab direct 192.0.2.2", "ba direct 192.0.2.1"}},
		{"two providers", m{"192.0.2.1 192.0.2.1 a", "198.51.100.1 198.51.100.1 b"}, nil, m{"ab tunnel 198.51.100.1:9640"}},
		{"two providers with 10.0.0.0/24", m{"192.0.2.1 10.0.0.2 a", "198.51.100.1 10.0.0.2 b"}, nil, m{"ab tunnel 198.51.100.1:9640 10.0.0.2:9640", "ba tunnel 192.0.2.1:9640 10.0.0.2:9640"}},
		{"a private network at a provider, reached by 1:1 NAT", m{"192.0.2.1 10.0.0.1 a", "192.0.2.2 10.0.0.2 a", "198.51.100.1 198.51.100.1 c"}, nil, m{"ab direct 10.0.0.2", "ca tunnel 192.0.2.1:9640 10.0.0.1:9640"}},
		{"a switch that drops the containers of one", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a", "192.0.2.3 192.0.2.3 c"}, nil, m{"ab direct 192.0.2.2", "ac tunnel 192.0.2.3:9640"}},
		{"addresses of /32, each behind the provider's router", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 b"}, nil, m{"ab tunnel 192.0.2.2:9640"}},
		{"a machine at home", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden"}, nil, m{"ab tunnel", "ba tunnel 192.0.2.1:9640"}},
		{"behind a provider's NAT (CGNAT)", m{"192.0.2.1 192.0.2.1 a", "100.64.3.4 100.64.3.4 b hidden"}, nil, m{"ab tunnel", "ba tunnel 192.0.2.1:9640"}},
		{"two in one home", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden", "203.0.113.1 192.168.1.3 b hidden"}, nil, m{"bc direct 192.168.1.3", "ab tunnel"}},
		{"two homes with 192.168.1.0/24", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden", "203.0.113.9 192.168.1.2 c hidden"}, m{"relay=a"}, m{"bc relay 192.0.2.1:9640", "cb relay 192.0.2.1:9640"}},
		{"two homes, and nobody between them", m{"203.0.113.1 192.168.1.2 a hidden", "203.0.113.9 192.168.1.2 b hidden"}, nil, m{"ab none"}},
		{"a home with a port that the router passes on", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b"}, nil, m{"ab tunnel 203.0.113.1:9640 192.168.1.2:9640"}},
		{"a second machine behind that router", m{"203.0.113.1 192.168.1.2 a", "192.168.1.3 192.168.1.3 a not-from:c", "203.0.113.9 192.168.1.2 c hidden"}, m{"relay=a"}, m{"ab direct 192.168.1.3", "bc relay 192.168.1.2:9640 203.0.113.1:9640", "ca tunnel 203.0.113.1:9640 192.168.1.2:9640"}},
		{"that second machine is still the relay", m{"203.0.113.1 192.168.1.2 a", "192.168.1.3 192.168.1.3 a not-from:c", "203.0.113.9 192.168.1.2 c hidden"}, m{"relay=b"}, m{"cb tunnel 192.168.1.3:9640"}},
		{"that second machine and a server", m{"203.0.113.1 192.168.1.2 a", "192.168.1.3 192.168.1.3 a not-from:c", "192.0.2.1 192.0.2.1 c"}, m{"relay=a"}, m{"bc tunnel 192.0.2.1:9640"}},
		{"two such homes", m{"203.0.113.1 192.168.1.2 a", "192.168.1.3 192.168.1.3 a not-from:c", "203.0.113.9 192.168.2.2 c", "192.168.2.3 192.168.2.3 c not-from:a"}, m{"relay=a"}, m{"db relay 203.0.113.1:9640 192.168.1.2:9640", "bc tunnel 203.0.113.9:9640 192.168.2.2:9640"}},
		{"two routed subnets and a home", m{"203.0.113.1 10.1.0.1 a", "10.1.0.2 10.1.0.2 a not-from:d", "10.2.0.3 10.2.0.3 c not-from:d", "203.0.113.9 192.168.1.2 d hidden"}, m{"relay=a"}, m{"bc tunnel 10.2.0.3:9640", "dc relay 203.0.113.1:9640 10.1.0.1:9640"}},
		{"docker0 everywhere", m{"192.0.2.1 172.17.0.1 a", "198.51.100.1 172.17.0.1 b"}, nil, m{"ab tunnel 198.51.100.1:9640 172.17.0.1:9640"}},
		{"a vSwitch between dedicated servers", m{"192.0.2.1 10.1.0.1 a", "198.51.100.1 10.1.0.2 a"}, nil, m{"ab direct 10.1.0.2", "ba direct 10.1.0.1"}},
		{"by IPv6 alone", m{"[2001:db8::1] - a", "[2001:db8:1::1] - b"}, nil, m{"ab tunnel [2001:db8:1::1]:9640"}},
		{"public addresses on one switch", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a"}, m{"encrypt=auto"}, m{"ab tunnel 192.0.2.2:9640"}},
		{"public addresses on a switch of one's own", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a"}, m{"encrypt=remote"}, m{"ab direct 192.0.2.2"}},
		{"public addresses, and one has no WireGuard", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 old"}, m{"encrypt=auto"}, m{"ab none"}},
		{"one public address on a private switch", m{"10.0.0.1 10.0.0.1 a", "100.64.0.2 100.64.0.2 a", "192.0.2.3 192.0.2.3 a"}, m{"encrypt=auto"}, m{"ab direct 100.64.0.2", "ac tunnel 192.0.2.3:9640"}},
		{"private addresses behind a 1:1 NAT", m{"192.0.2.1 10.0.0.1 a", "192.0.2.2 10.0.0.2 a"}, m{"encrypt=auto"}, m{"ab direct 10.0.0.2"}},
		{"private addresses without WireGuard", m{"192.168.1.1 old", "192.168.1.2 old"}, m{"encrypt=auto"}, m{"ab direct 192.168.1.2"}},
		{"encrypted on one switch", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a"}, m{"encrypt=always"}, m{"ab tunnel 192.0.2.2:9640"}},
		{"encrypted, and one has no WireGuard", m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 old"}, m{"encrypt=always"}, m{"ab none", "ba none"}},
		{"encrypted in one home", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden", "203.0.113.1 192.168.1.3 b hidden"}, m{"encrypt=always", "relay=a"}, m{"bc tunnel 192.168.1.3:9640", "ab tunnel"}},
		{"encrypted behind one 1:1 NAT", m{"192.0.2.1 10.0.0.1 a", "192.0.2.2 10.0.0.2 a"}, m{"encrypt=always"}, m{"ab tunnel 10.0.0.2:9640 192.0.2.2:9640"}},
		{"a cloud and a home, one of its machines without WireGuard", m{"192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden", "203.0.113.1 old"}, nil, m{"ab tunnel", "ac direct 203.0.113.1"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := clusterOf(t, tt.nodes, tt.setting)
			paths := map[string]Path{}
			for i := range tt.nodes {
				from := string(rune('a' + i))
				self, _ := s.NodeByName(from)
				called := map[string][]string{}
				for _, p := range TunnelPeers(s, self.ID) {
					for _, at := range p.At {
						called[p.Node] = append(called[p.Node], at.String())
					}
				}
				for _, p := range PeersOf(s, self.ID) {
					paths[from+p.Node] = p.Path
					text := fmt.Sprintf("%s%s %s", from, p.Node, p.Path)
					switch p.Path {
					case Direct:
						text += " " + p.Address.String()
					case Tunnel:
						text = strings.Join(append([]string{text}, called[p.Node]...), " ")
					case Relay:
						text += " " + strings.Join(called["a"], " ")
					}
					if i := slices.IndexFunc(tt.want, func(w string) bool { return w[:2] == from+p.Node }); i >= 0 && tt.want[i] != text {
						t.Errorf("%s, want %s (%s)", text, tt.want[i], p.Why)
					}
				}
			}
			for pair, path := range paths {
				if back := paths[pair[1:]+pair[:1]]; back != path {
					t.Errorf("%s: %s there, %s back", pair, path, back)
				}
			}
		})
	}
}

func TestNeedsRelay(t *testing.T) {
	t.Parallel()
	const server, b, c = "192.0.2.1 192.0.2.1 a", "203.0.113.1 192.168.1.2 b hidden", "203.0.113.1 192.168.1.3 b hidden"
	always := []string{"encrypt=always"}
	for _, tt := range []struct {
		name            string
		nodes, settings []string
		want            bool
	}{
		{"one hidden node", []string{server, b}, always, false},
		{"one home", []string{server, b, c}, nil, false},
		{"one home, encrypted", []string{server, b, c}, always, false},
		{"a private address that a server cannot dial", []string{server, "192.168.1.3 192.168.1.3 b not-from:a"}, nil, false},
		{"a private address that a home cannot dial", []string{server, b, "10.0.0.3 10.0.0.3 a not-from:b"}, nil, true},
		{"two homes", []string{server, b, c, "203.0.113.9 192.168.1.2 d hidden"}, nil, true},
	} {
		if got := NeedsRelay(clusterOf(t, tt.nodes, tt.settings)); got != tt.want {
			t.Errorf("%s: %t, want %t", tt.name, got, tt.want)
		}
	}
}
