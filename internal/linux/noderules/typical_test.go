package noderules

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// The golden files typical-* show every rule of Stellar that a packet passes on the most common kind of host.

// typicalHost is a Docker host at home, with one container in a connected network. A server forwards its port 443 to that
// container through the tunnel.
func typicalHost() Node {
	n, server, lease := member(), addr("10.208.7.255"), addr("10.223.64.1")
	n.Networks.Named = []Network{network("10.223.64.0/18", "10.223.64.0/24")}
	n.Endpoints = map[string]Endpoint{"veth-connected": endpoint(lease.String(), true)}
	remote := prefixes("10.208.4.0/22", "10.223.65.0/24")
	n.TunnelTo, n.TunnelFrom = remote, remote
	n.Ingress.Named, n.Ingress.Remote = prefixes("10.223.64.0/18"), remote
	n.Ingress.Members = append(prefixes("192.0.2.2/32"), remote...)
	n.ForeignLinks = []ForeignLink{{Ingress: "br-0123456789ab", MAC: endpoint("172.18.0.2", true).MAC}}
	n.Docker = &Docker{Uplinks: []string{"eth0", n.Tunnel}, NoGuests: n.Ingress.Named}

	ports := publish.Range{Port: publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: 20000, Container: 443}, Count: 1}
	destination := portforward.Destination{Ports: ports, Addr: lease, Delivery: portforward.Delivery{Addr: lease, Lease: lease}}
	n.Forwards = Forwards{
		Spec: portforward.Spec{
			Targets: []portforward.Target{{Destination: destination, From: []netip.Addr{server}}},
			Members: []netip.Addr{addr("192.0.2.2")},
		},
		Host: portforward.Host{
			Transit: addr("10.208.3.255"), DNS: n.Gateway, Uplinks: n.Docker.Uplinks, LAN: prefixes("192.168.1.0/24"),
			Tunnel: portforward.NextHop{Link: n.Tunnel, Index: 3},
		},
	}
	return n
}

func TestGoldenTypicalHost(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	startWriter(t, ns, typicalHost())
	expectGolden(t, "typical-host", ns)
}

// TestGoldenIptables covers the typical host, and the host of docker-host.nft, whose managed bridge needs further chains.
func TestGoldenIptables(t *testing.T) {
	t.Parallel()
	for name, n := range map[string]Node{"typical-host": typicalHost(), "docker-host": dockerHost()} {
		e := Iptables{LinkPrefix: "veth", Uplinks: n.Docker.Uplinks, DNS: true, DockerPresent: true}.Exception(n)
		got := strings.Join(slices.Concat(
			listChain(layout.IptablesDocker, "In the table raw, PREROUTING jumps here first.", e.Raw),
			listChain(layout.IptablesForward, "If FORWARD denies by default, DOCKER-USER jumps here after the user's rules.", e.Forward),
			listChain(layout.IptablesLocal, "The packets from containers continue here.", e.Local),
			listChain(layout.IptablesDocker, "DOCKER-USER jumps here after the user's rules.", e.Docker),
			listChain(layout.IptablesDNS, "If INPUT denies by default, it jumps here after the user's rules.", e.DNS)), "\n")
		path := "testdata/" + name + ".iptables"
		if *update {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}

// listChain returns a chain's lines for a golden file. An empty chain does not exist.
func listChain(chain, caller string, list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return slices.Concat([]string{"# " + caller, "-N " + chain}, appendCommands(chain, list), []string{""})
}

// TestGoldenTypicalContainer covers the tables in the network namespace of the typical host's container.
func TestGoldenTypicalContainer(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft")
	const index = 0x10000ff // The index of the container's first interface of Stellar.
	link := ConnectedLink{
		Ifname: "stellar0", Lease: addr("10.223.64.1"), Docker: prefix("172.18.0.2/16"), Routed: prefixes("10.223.64.0/18"),
		StellarMark: layout.ViaStellarMark + index, DockerMark: layout.ViaDockerMark + index,
	}
	ns := testx.NewNetNS(t)
	keeper := rules.New(ns.FD)
	defer keeper.Close()
	if err := keeper.Section(layout.LinkTable(link.Ifname), nil, rules.IPv4).Sync(link.Table(), nil); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(ns.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := dnsrelay.WriteRules(file, dnsrelay.Failover{}); err != nil {
		t.Fatal(err)
	}
	expectGolden(t, "typical-container", ns)
}
