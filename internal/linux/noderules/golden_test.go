package noderules

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
)

var update = flag.Bool("update", false, "rewrite the golden files")

var (
	addr   = netip.MustParseAddr
	prefix = netip.MustParsePrefix
)

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, prefix(text))
	}
	return list
}

func network(whole, subnet string) Network {
	return Network{Prefix: prefix(whole), Subnet: prefix(subnet), Prefixes: prefixes(whole)}
}

func endpoint(address string, routed bool) Endpoint {
	return Endpoint{MAC: append(net.HardwareAddr{0x02, 0x73}, addr(address).AsSlice()...), Addr: addr(address), Routed: routed}
}

// member returns a node without containers, in a cluster with one peer on the same LAN.
func member() Node {
	return Node{
		Host: Host{
			Range: prefix("10.208.0.0/12"), Subnet: prefix("10.208.0.0/22"), Gateway: addr("10.208.0.1"), NamedGateway: addr("169.254.1.1"),
			Bridge: "stellar0", Tunnel: "stellar-wg", AgentPorts: []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:9640")}, ProbePort: 9641,
			Masquerade: true, HasIPv6: true,
		},
		Agents:    []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:9640"), netip.MustParseAddrPort("192.0.2.2:9640")},
		NodeAddrs: []netip.Addr{addr("10.208.4.1")},
		Ingress: &Ingress{
			Members: prefixes("10.208.4.0/22", "192.0.2.2/32"), Remote: prefixes("10.208.4.0/22"), DefaultSources: prefixes("192.168.0.0/16"),
			Allowed: []Allowance{{Sources: prefixes("192.168.0.0/16"), Networks: prefixes("10.208.0.0/22")}},
		},
		OwnDNS: true, RedirectDNS: true,
	}
}

// withTwoNetworks adds two named networks, in which both the node and its peer have subnets.
func withTwoNetworks(n Node) Node {
	n.Networks.Named = []Network{network("10.223.0.0/18", "10.223.0.0/24"), network("10.223.64.0/18", "10.223.64.0/24")}
	n.Ingress.Named = prefixes("10.223.0.0/18", "10.223.64.0/18")
	n.Ingress.Remote = append(n.Ingress.Remote, prefixes("10.223.1.0/24", "10.223.65.0/24")...)
	n.Ingress.Members = append(n.Ingress.Members, n.Ingress.Remote...)
	return n
}

// dockerHost has a managed network and a connected network, with one container each.
func dockerHost() Node {
	n := withTwoNetworks(member())
	n.Endpoints = map[string]Endpoint{"veth-connected": endpoint("10.223.64.1", true)}
	n.Docker = &Docker{
		Bridges: []DockerBridge{{Name: "br-st0123456789", Pool: prefix("10.223.0.128/25"), Prefixes: prefixes("10.223.0.0/18")}},
		Leases:  []Lease{{Addr: addr("10.223.0.1"), DockerAddr: addr("10.223.0.129"), Port: "veth-managed"}},
		Uplinks: []string{"eth0", "stellar-wg"}, NoGuests: n.Ingress.Named,
	}
	return n
}

// containerdHost has containers in the default network and in an internal network, with a grant between them.
func containerdHost() Node {
	n := withTwoNetworks(member())
	n.Networks.Named[1].Internal = true
	n.Networks.Grants = []Grant{{From: n.Range, To: n.Networks.Named[1].Prefix, Protocol: unix.IPPROTO_TCP, Port: 5432}}
	n.Endpoints = map[string]Endpoint{"veth-web": endpoint("10.208.0.2", false), "veth-db": endpoint("10.223.64.1", true)}
	n.Opened, n.ClusterIPv6 = Opened{IPv4: []string{"eth0", "stellar-wg"}, IPv6: []string{"eth0", "stellar-wg"}}, true
	return n
}

// relay is a server whose two peers are behind NATs.
func relay() Node {
	n := member()
	n.TunnelTo, n.TunnelFrom = prefixes("10.208.4.0/22", "10.208.8.0/22"), prefixes("10.208.4.0/22", "10.208.8.0/22")
	n.Ingress.Members, n.Ingress.Remote = n.TunnelTo, n.TunnelTo
	n.Opened = Opened{IPv4: []string{"eth0", "stellar-wg"}}
	return n
}

// listener forwards its port 443 through the tunnel to a container at home, for the clients of one range.
func listener() Node {
	n, transit := relay(), addr("10.208.7.255")
	ports := publish.Range{Port: publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: 443, Container: 20000}, Count: 1}
	n.Forwards = Forwards{
		Spec: portforward.Spec{Listeners: []portforward.Listener{{
			Destination: portforward.Destination{Ports: ports, Addr: transit}, Remotes: []netip.Addr{transit},
			Restricted: true, Clients: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")},
		}}},
		Host: portforward.Host{Transit: addr("10.208.3.255"), DNS: n.Gateway, Uplinks: n.Opened.IPv4},
	}
	return n
}

// exitNode forwards the internet traffic of one peer's networks.
func exitNode() Node {
	n := relay()
	n.Forwards = Forwards{
		Spec: portforward.Spec{Exit: portforward.Exit{Clients: []netip.Addr{addr("10.208.7.255")}}},
		Host: portforward.Host{Transit: addr("10.208.3.255"), Uplinks: n.Opened.IPv4},
	}
	return n
}

// exitClient has a connected network that uses its exit, and a network whose exit is unusable.
func exitClient() exitroute.Spec {
	return exitroute.Spec{
		Active: true, Tunnel: "stellar-wg", Transit: addr("10.208.7.255"), DirectBridges: []string{"br-ba9876543210", "docker0"},
		Routed:  exitroute.Sources{Bridges: []string{"br-0123456789ab"}, Prefixes: prefixes("10.223.1.0/24", "fd00:1:2::adf:100/120")},
		Blocked: exitroute.Sources{Prefixes: prefixes("10.223.65.0/24")},
		Local:   Outermost(append(exitroute.NonPublic(), prefixes("192.0.2.1/32", "2001:db8:1::/64")...)),

		SharedBridges: []string{"br-ba9876543210"}, KnownPorts: []string{"veth0123456"},
	}
}

// exitGuest is a container of a connected network with an exit. It also has a VPN, and an interface in a proxy's network.
func exitGuest() exitroute.GuestLock {
	return exitroute.GuestLock{
		Local: prefixes("10.0.0.0/8", "172.16.0.0/12", "fc00::/7"), VPNs: []string{"tap0"}, Gateways: []netip.Addr{addr("172.18.0.1")},
		Paths:   []exitroute.Path{{Interface: "eth1", Gateway: addr("172.19.0.1")}, {Interface: "stellar0"}},
		Sources: []netip.Addr{addr("172.18.0.2"), addr("172.19.0.3"), addr("10.223.1.2")},
	}
}

// startWriter writes a node's ruleset into a namespace, as a starting agent does.
func startWriter(t *testing.T, ns *testx.NetNS, n Node) *Writer {
	t.Helper()
	need.Programs(t, "nft")
	keeper := rules.New(ns.FD)
	t.Cleanup(keeper.Close)
	var err error
	if n.ClusterIPv6 {
		err = keeper.SetIPv6(testIPv6)
	}
	w := NewWriter(keeper, func() {})
	if err := errors.Join(err, w.Start(n)); err != nil {
		t.Fatal(err)
	}
	return w
}

// expectSameRules compares the rules as the kernel has them, so the result does not depend on the version of nft(8).
func expectSameRules(t *testing.T, want, got *testx.NetNS) {
	t.Helper()
	wantLines, wantErr := nftsave.Describe(want)
	gotLines, gotErr := nftsave.Describe(got)
	if err := errors.Join(wantErr, gotErr); err != nil || len(wantLines) == 0 {
		t.Fatalf("read %d lines of rules: %v", len(wantLines), err)
	}
	if diff := nftsave.Diff(wantLines, gotLines); diff != "" {
		t.Errorf("the rules differ (-want +got):\n%s", diff)
	}
}

// TestGolden compares the rulesets of typical nodes with the files in testdata.
func TestGolden(t *testing.T) {
	nodes := map[string]Node{"docker-host": dockerHost(), "containerd-host": containerdHost(), "listener": listener(), "relay": relay(), "exit-node": exitNode()}
	for name, node := range nodes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			written := testx.NewNetNS(t)
			w := startWriter(t, written, node)
			if name == "containerd-host" {
				published := Published{Gateway: node.Gateway, DNS: node.Gateway, Group: EncodedLinkGroup(), BridgeMAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, BridgeSubnet: node.Subnet}
				if err := w.keeper.Section(layout.PortsTable, nil, rules.IPv4, rules.Bridge).Sync(PublishedTables(published), nil); err != nil {
					t.Fatal(err)
				}
			}
			expectGolden(t, name, written)
		})
	}
	t.Run("exit-client", func(t *testing.T) {
		t.Parallel()
		need.Programs(t, "nft")
		written := testx.NewNetNS(t)
		keeper := rules.New(written.FD)
		defer keeper.Close()
		if err := keeper.Section(layout.ExitTable, nil, rules.IPv4).Sync(ExitTables(exitClient(), true)); err != nil {
			t.Fatal(err)
		}
		if err := keeper.Section(layout.ExitTable, nil, rules.Bridge).Sync(ExitPortsTable(exitClient())); err != nil {
			t.Fatal(err)
		}
		expectGolden(t, "exit-client", written)
	})
	t.Run("exit-guest", func(t *testing.T) {
		t.Parallel()
		need.Programs(t, "nft")
		written := testx.NewNetNS(t)
		keeper := rules.New(written.FD)
		defer keeper.Close()
		if err := keeper.Section(layout.GuestExitTable, nil, rules.IPv4).Sync(GuestExitTables(exitGuest(), true), nil); err != nil {
			t.Fatal(err)
		}
		expectGolden(t, "exit-guest", written)
	})
}

func expectGolden(t *testing.T, name string, written *testx.NetNS) {
	t.Helper()
	loaded, path := testx.NewNetNS(t), filepath.Join("testdata", name+".nft")
	if *update {
		if err := os.WriteFile(path, []byte(nftsave.Save(t, written)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(path)
	if err := errors.Join(err, nftsave.Load(loaded, string(golden))); err != nil {
		t.Fatal(err)
	}
	expectSameRules(t, loaded, written)
}

// TestManualListsBaseChains compares the base chains of a node that needs all of them with the table in the manual.
func TestManualListsBaseChains(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/kernel.md")
	if err != nil {
		t.Fatal(err)
	}
	node := listener()
	node.Forwards.Spec.Targets = []portforward.Target{{From: []netip.Addr{addr("10.208.7.255")}}}
	tables, _ := Build(node)
	hooks := []string{"prerouting", "input", "forward", "output", "postrouting"}
	var want []string
	for _, chain := range tables[0].Chains {
		if chain.Type != "" {
			want = append(want, fmt.Sprintf("| `%s` | %s | %d |", chain.Name, hooks[chain.Hook], chain.Priority))
		}
	}
	got := regexp.MustCompile(`\| \S+ \| \w+ \| -?\d+ \|`).FindAllString(string(page), -1)
	if !slices.Equal(got, want) {
		t.Errorf("the manual lists\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
