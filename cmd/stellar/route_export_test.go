package main

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// TestExportOfBehindNAT: a router of the same link reaches a node by its address there, not by the
// one that it advertises.
func TestExportOfBehindNAT(t *testing.T) {
	t.Parallel()
	link := netip.MustParseAddr("10.0.0.5")
	got := exportOf([]api.Node{{Name: "alpha", Self: true, Address: "192.0.2.1:9640", Link: link, Subnet: netip.MustParsePrefix("172.16.0.0/22")}}, nil)
	if len(got) != 1 || got[0].Via != link {
		t.Errorf("got %+v, want one route by %s", got, link)
	}
}

func routeTo(destination, via, node string) exported {
	r := exported{Destination: netip.MustParsePrefix(destination), Node: node}
	if via != "" {
		r.Via = netip.MustParseAddr(via)
	}
	return r
}

// TestExportOfNetworks: this node's subnets of all networks are exported, but not those of a
// removed node with its name, and no prefix twice.
func TestExportOfNetworks(t *testing.T) {
	t.Parallel()
	p := netip.MustParsePrefix
	got := exportOf(
		[]api.Node{{Name: "a", Self: true, Link: netip.MustParseAddr("10.0.0.5"), Subnet: p("172.16.0.0/22")}},
		[]api.Route{{Destination: p("10.99.0.0/26"), Dev: "unreachable"}, {Destination: p("172.16.0.0/12"), Dev: "unreachable"}},
		api.Subnet{Node: "a", State: "held", Subnet: p("172.16.0.0/22")}, api.Subnet{Node: "a", State: "held", Subnet: p("10.99.0.0/26")},
		api.Subnet{Node: "a", State: "quarantined", Subnet: p("172.16.4.0/22")}, api.Subnet{Node: "far", State: "held", Subnet: p("172.16.8.0/22")})
	want := []exported{routeTo("10.99.0.0/26", "10.0.0.5", "a"), routeTo("172.16.0.0/22", "10.0.0.5", "a"), routeTo("172.16.0.0/12", "", "")}
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b exported) bool { return a == b })); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestExportIntoKernel loads successive exports with ip -batch, on a router that is not on the
// link of node b.
func TestExportIntoKernel(t *testing.T) {
	t.Parallel()
	router, dir := testx.NewNetNS(t), t.TempDir()
	router.Run(t, "sh", "-ec", `ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up
		ip address add 192.168.1.2/24 dev eth0; ip route add 172.30.0.0/16 via 192.168.1.200`)
	nodes := []api.Node{{Name: "a", ID: "a", Self: true}, {Name: "b", ID: "b"}, {Name: "c", ID: "c"}}
	settings := []api.Setting{{Key: "router/a", Value: "192.168.1.2"}, {Key: "router/b", Value: "192.168.2.2"}, {Key: "router/c", Value: "192.168.1.2"}}
	b, blackhole := routeTo("172.16.0.0/22", "192.168.2.12", "b"), routeTo("172.16.0.0/12", "", "")
	first := []exported{
		b, routeTo("10.99.0.0/26", "192.168.1.11", "a"), routeTo("172.16.4.0/22", "192.168.1.11", "a"), routeTo("172.16.8.0/22", "192.168.1.13", "c"),
		routeTo("10.99.0.0/16", "", ""), blackhole,
	}
	second := []exported{b, routeTo("172.16.4.0/22", "192.168.1.21", "a"), blackhole}
	via := map[netip.Addr]netip.Addr{netip.MustParseAddr("192.168.2.2"): netip.MustParseAddr("192.168.1.3")}
	const changed = "172.16.0.0/22 via 192.168.1.3, blackhole 172.16.0.0/12 metric, 172.16.4.0/22 via 192.168.1.21, 172.30.0.0/16 via 192.168.1.200"
	for _, step := range []struct {
		name     string
		routes   []exported
		nextHops map[netip.Addr]netip.Addr
		want     string
	}{
		{"a gateway off the link", first, nil, "10.99.0.0/26 via 192.168.1.11, blackhole 10.99.0.0/16 metric, blackhole 172.16.0.0/12 metric, " +
			"172.16.4.0/22 via 192.168.1.11, 172.16.8.0/22 via 192.168.1.13, 172.30.0.0/16 via 192.168.1.200"},
		{"a moved, c and a network removed", second, via, changed},
		{"nothing left to withdraw", second, via, changed},
	} {
		e, err := splitByRouter(step.routes, nodes, settings, step.nextHops)
		if err != nil {
			t.Fatal(err)
		}
		if e.withdrawn, err = updateHistory(filepath.Join(dir, "history"), e.current()); err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(dir, "routes")
		if err := os.WriteFile(file, []byte(exportFormats["iproute2"].text(e)), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := router.Output("ip", "-batch", file); (err == nil) != (step.nextHops != nil) {
			t.Errorf("%s: ip -batch: %v\n%s", step.name, err, out)
		}
		var got []string
		for line := range strings.Lines(router.Run(t, "ip", "-4", "route", "show", "proto", "boot")) {
			got = append(got, strings.Join(strings.Fields(line)[:3], " "))
		}
		if got := strings.Join(got, ", "); got != step.want {
			t.Errorf("%s:\n got %s\nwant %s", step.name, got, step.want)
		}
	}
}
