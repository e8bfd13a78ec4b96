package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// testTopology has the networks of testNetworks, of which back and vault are internal.
var (
	testNetworks = []string{"front", "back", "data", "vault", "blog"}
	testTopology = topology{grants: map[string][]string{"back": {"data"}, "vault": {"data", "front"}}, internal: map[string]bool{"back": true, "vault": true}}
)

func addrIn(network string, host byte) netip.Addr {
	return netip.AddrFrom4([4]byte{172, 20, byte(slices.Index(testNetworks, network)), host})
}

func TestPair(t *testing.T) {
	t.Parallel()
	d := nameTable{topology: testTopology, nodeName: func(id ipam.NodeID) string { return string(id) }, nodes: []entry{{node: "1", name: "alpha", address: netip.MustParseAddr("192.0.2.1")}}}
	add := func(host byte, project, service string, networks ...string) {
		id := project + "-" + service
		for i, network := range slices.Backward(networks) {
			l := ipam.Lease{Addr: addrIn(network, host), Owner: ipam.Owner{Namespace: "default", ID: id, Interface: fmt.Sprint("eth", i)}, Subnet: ipam.SubnetKey{Network: network}}
			d.endpoints = append(d.endpoints, leaseEntry(ipam.Node{ID: "1"}, l, ipam.LeaseNames{Project: project}).withService(service))
		}
	}
	add(2, "shop", "proxy", "front", "back")
	add(3, "shop", "app", "back", "front")
	add(4, "shop", "db", "back")
	add(5, "blog", "db", "blog", "front")
	add(6, "lake", "store", "blog", "data")
	add(7, "wiki", "web", "blog")
	add(8, "shop", "half", "back", "front")
	d.endpoints[len(d.endpoints)-1].down = "rejected"
	for ends, want := range map[string]string{
		"proxy app": "172.20.0.2 172.20.0.3", "app proxy": "172.20.1.3 172.20.1.2", "shop-db shop-proxy": "172.20.1.4 172.20.1.2",
		"proxy db": "172.20.1.2 172.20.1.4", "web db": "172.20.4.7 172.20.4.5",
		"proxy store": "172.20.1.2 172.20.2.6", "app web": "172.20.0.3 172.20.4.7",
		"app alpha": "172.20.0.3 192.0.2.1", "app 203.0.113.7": "172.20.0.3 203.0.113.7", "alpha app": "192.0.2.1 172.20.1.3",
		"proxy app.back": "172.20.1.2 172.20.1.3", "proxy 172.20.1.3": "172.20.1.2 172.20.1.3", "172.20.1.2 app": "172.20.1.2 172.20.1.3",
		"half app": "172.20.0.8 172.20.0.3", "alpha db": string(api.CodeConflict),
	} {
		from, to, _ := strings.Cut(ends, " ")
		var err error
		if d.source, err = (nameTable{endpoints: d.endpoints, nodes: d.nodes}).findSource(from); err != nil {
			t.Fatal(err)
		}
		target, err := d.findTarget(to)
		src, dst := d.pair(d.source, target)
		got := src.address.String() + " " + dst.address.String()
		if err != nil {
			got = string(api.CodeOf(err))
		}
		if got != want {
			t.Errorf("%s: %s, want %s", ends, got, want)
		}
	}
}

func TestWhatAContainerNeeds(t *testing.T) {
	t.Parallel()
	samples := map[string][]netip.Addr{}
	for _, name := range testNetworks {
		samples[name] = []netip.Addr{addrIn(name, 0)}
	}
	for _, tt := range []struct{ networks, want string }{ // * marks the default route
		{"back front*", "eth0: network back by [eth0], network data by [eth0]; eth1: default, network front by [eth1]"},
		{"back vault", "eth0: network back by [eth0], network data by [eth0 eth1]; eth1: network vault by [eth1], network front by [eth1]"},
		{"vault front data", "eth0: network vault by [eth0]; eth1: default, network front by [eth1]; eth2: network data by [eth2]"},
	} {
		var all []agent.Endpoint
		for i, network := range strings.Fields(tt.networks) {
			e := agent.Endpoint{Ifname: fmt.Sprint("eth", i)}
			e.Network, e.DefaultRoute = strings.CutSuffix(network, "*")
			all = append(all, e)
		}
		var got []string
		for _, e := range all {
			var needs []string
			if testTopology.shouldHaveDefaultRoute(e, all) {
				needs = append(needs, "default")
			}
			for _, target := range testTopology.targets(e, all, samples) {
				needs = append(needs, fmt.Sprint("network ", testNetworks[target.Addr.As4()[2]], " by ", target.By))
			}
			got = append(got, e.Ifname+": "+strings.Join(needs, ", "))
		}
		if text := strings.Join(got, "; "); text != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.networks, text, tt.want)
		}
	}
}
