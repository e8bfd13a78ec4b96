package routes

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

var ulaA, ulaB = netip.MustParsePrefix("fd00:a::/96"), netip.MustParsePrefix("fd00:b::/96")

// TestIPv6Paths: the paths of node a, and the allowed IPs of its tunnel's peers.
func TestIPv6Paths(t *testing.T) {
	t.Parallel()
	type m = []string
	const b4, b6, c4, c6 = "172.16.4.0/22", "fd00:a::ac10:400/118", "172.16.8.0/22", "fd00:a::ac10:800/118"
	id := func(name string) ipam.NodeID { return ipam.NodeID(strings.Repeat(name, 32)) }
	lan := m{"192.0.2.1 192.0.2.1 a", "192.0.2.2 192.0.2.2 a"}
	homes := m{"198.51.100.1 10.0.1.2 a hidden", "198.51.100.1 10.0.2.2 b hidden", "192.0.2.1 192.0.2.1 c"}
	routers := m{"relay=c", "router/" + string(id("a")) + "=10.0.1.1", "router/" + string(id("b")) + "=10.0.2.1"}
	for _, tt := range []struct {
		name            string
		nodes, settings m
		disabled        string
		paths, allowed  m // "IPv4 IPv6"
	}{
		{"one LAN", lan, nil, "", m{"direct tunnel"}, m{"true [" + b4 + " " + b6 + "]"}},
		{"IPv6 disabled", lan, nil, "b", m{"direct none"}, m{"false [" + b4 + "]"}},
		{"no WireGuard", m{lan[0], "192.0.2.2 old"}, nil, "", m{"direct none"}, nil},
		{"relay", homes, m{"relay=c"}, "", m{"relay relay", "tunnel tunnel"}, m{"false []", "true [" + c4 + " " + c6 + " " + b4 + " " + b6 + "]"}},
		{"relay without IPv6", homes, m{"relay=c"}, "c", m{"relay none", "tunnel none"}, m{"false []", "true [" + c4 + " " + b4 + "]"}},
		{"routers behind a NAT", homes, routers, "", m{"router relay", "tunnel tunnel"}, m{"false [" + b4 + "]", "true [" + c4 + " " + c6 + " " + b6 + "]"}},
	} {
		s := clusterOf(t, tt.nodes, tt.settings)
		commands := []ipam.Command{ipam.SetIPv6{On: new(true), Prefix: ulaA}}
		if f, ok := s.Facts(id(tt.disabled)); ok {
			f.NoIPv6 = true
			commands = append(commands, ipam.SetFacts{Facts: f})
		}
		data, err := ipam.Envelope{Commands: commands}.Encode()
		if err == nil {
			_, err = s.Apply(s.Index()+1, data)
		}
		if err != nil {
			t.Fatal(err)
		}
		var paths, allowed m
		for _, p := range PeersOf(s, id("a")) {
			paths = append(paths, fmt.Sprint(p.Path, " ", p.IPv6.Path))
		}
		for _, p := range TunnelPeers(s, id("a")) {
			allowed = append(allowed, fmt.Sprint(p.Used, p.Subnets))
		}
		if diff := cmp.Diff([]m{tt.paths, tt.allowed}, []m{paths, allowed}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
		if want := len(tt.nodes) == len(homes); NeedsRelay(s) != want {
			t.Errorf("%s: needs a relay: %t", tt.name, !want)
		}
	}
}

// TestIPv6Routes: on the real kernel routes are added, repaired, adopted, renumbered and removed.
// Those to this node's containers belong to package netsetup, and stay.
func TestIPv6Routes(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "sh", "-ec", `sysctl -qw net.ipv6.conf.default.disable_ipv6=1
		ip link add wg type veth peer name far; ip link set wg up; ip link set far up; ip link set lo up
		ip address add 172.16.0.1/32 dev wg; ip address add fd00:a::ac10:1/128 dev lo; ip address add fd00:b::ac10:1/128 dev lo
		ip link add host type veth peer name guest; sysctl -qw net.ipv6.conf.host.disable_ipv6=0; ip link set host up; ip link set guest up
		ip route add fd00:a::ac10:5/128 dev host proto 147`)
	var index int
	if _, err := fmt.Sscanf(ns.Run(t, "ip", "-o", "link", "show", "wg"), "%d:", &index); err != nil {
		t.Fatal(err)
	}
	w := wants
	w.IPv6, w.Tunnel = ulaA, TunnelEnd{Device: "wg", Index: index, Source: netip.MustParseAddr("172.16.0.1"), MTU: 1440}
	w.Peers = []Peer{
		{Node: "b", Subnet: routeB.Dst, Path: Tunnel, IPv6: IPv6Path{Path: Tunnel, MTU: 1328}},
		{Node: "c", Subnet: routeC.Dst, Path: Tunnel, IPv6: IPv6Path{Path: NoPath, Why: "no IPv6 there"}},
	}
	var mu sync.Mutex // guards w
	current := func() Wants { mu.Lock(); defer mu.Unlock(); return w }
	has := func(what string, want ...string) {
		t.Helper()
		wait.Until(t, what, func() error {
			got := strings.Split(strings.TrimSpace(ns.Run(t, "ip", "-6", "route", "show", "proto", "147")), "\n")
			if !slices.EqualFunc(got, want, strings.HasPrefix) {
				return errors.New(strings.Join(got, "\n"))
			}
			return nil
		})
	}
	const container = "fd00:a::ac10:5 dev host"
	on := []string{container, "fd00:a::ac10:400/118 dev wg src fd00:a::ac10:1 metric 1024 mtu 1328", "unreachable fd00:a::/96"}
	t.Run("first process", func(t *testing.T) {
		m := start(t, ns, current)
		m.syncNow(t)
		has("switched on", on...)
		rejected := func(s Status) bool { return s.Node == "c" && s.State == Rejected && s.Reason == "no IPv6 there" }
		if !slices.ContainsFunc(m.Status(), rejected) || len(m.Drift()) > 0 {
			t.Errorf("status: %+v", m.Status())
		}
		ns.Run(t, "ip", "route", "del", "fd00:a::ac10:400/118")
		has("repaired", on...)
		if changes, err := m.Sync(t.Context(), false); err != nil || len(changes) > 0 {
			t.Errorf("a settled table: %+v, %v", changes, err)
		}
	})

	w.IPv6, w.Complete = netip.Prefix{}, false
	m := start(t, ns, current)
	change := func(prefix netip.Prefix) {
		mu.Lock()
		w.IPv6, w.Complete = prefix, true
		mu.Unlock()
		m.syncNow(t)
	}
	m.syncNow(t)
	has("kept until the state is known", on...)
	change(ulaB)
	has("renumbered", container, "fd00:b::ac10:400/118 dev wg src fd00:b::ac10:1", "unreachable fd00:b::/96")
	change(netip.Prefix{})
	has("switched off", container)
	if err := Cleanup(ns.FD); err != nil {
		t.Fatal(err)
	}
	has("cleaned up", "")
}

// ipv6Listing is a kernel that answers listings of IPv6 routes as it is told.
type ipv6Listing struct {
	fib
	routes []nlx.Route
	err    error
}

func (k *ipv6Listing) FamilyRoutes(int) ([]nlx.Route, error) { return k.routes, k.err }

// TestIPv6ListingFails: with IPv6 off that fails no round, and does not prove that no routes are left.
func TestIPv6ListingFails(t *testing.T) {
	t.Parallel()
	k := &ipv6Listing{err: unix.ENOBUFS}
	r := newRound(nil, k)
	if _, err := r.ipv6Routes(Wants{}); err != nil {
		t.Fatal(err)
	}
	k.routes, k.err = []nlx.Route{{Dst: ulaA}}, nil
	if list, err := r.ipv6Routes(Wants{}); len(list) != 1 || err != nil {
		t.Errorf("the next listing: %v, %v", list, err)
	}
}
