package nlx

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestRoutes: what ip(8) makes is read in full, from a dump and from its notification alike,
// and what is read can be deleted.
func TestRoutes(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	c := dial(t, host, unix.NETLINK_ROUTE)
	eth0, err := c.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	gateway := netip.MustParseAddr("192.0.2.9")
	routed := Route{Type: unix.RTN_UNICAST, Protocol: 147, Via: gateway, Routed: true, Index: eth0.Index}
	with := func(change func(*Route)) Route {
		r := routed
		change(&r)
		return r
	}
	tests := []struct {
		name, text string
		want       Route
	}{
		{"via", "172.16.4.0/22 via 192.0.2.9 proto 147", routed},
		{"metric and tos", "172.16.4.0/22 tos 0x10 via 192.0.2.9 proto 147 metric 7", with(func(r *Route) { r.Metric, r.TOS = 7, 16 })},
		{"on link", "172.16.4.0/22 dev eth0 proto 147", with(func(r *Route) { r.Via, r.Routed, r.Scope = netip.Addr{}, false, unix.RT_SCOPE_LINK })},
		{"unreachable", "unreachable 172.16.4.0/22 proto 147", Route{Type: unix.RTN_UNREACHABLE, Protocol: 147}},
		{"largest metric", "unreachable 172.16.4.0/22 proto 147 metric 4294967295", Route{Type: unix.RTN_UNREACHABLE, Protocol: 147, Metric: 1<<32 - 1}},
		{"mtu", "172.16.4.0/22 via 192.0.2.9 proto 147 mtu 1000", with(func(r *Route) { r.MTU = 1000 })},
		{"another metric", "172.16.4.0/22 via 192.0.2.9 proto 147 window 1000", with(func(r *Route) { r.Extended = true })},
		{"source", "172.16.4.0/22 via 192.0.2.9 proto 147 src 192.0.2.1", with(func(r *Route) { r.Src = netip.MustParseAddr("192.0.2.1") })},
		{"tunnel", "172.16.4.0/22 dev eth0 proto 147 src 192.0.2.1 mtu 1400", with(func(r *Route) {
			r.Via, r.Routed, r.Scope, r.Src, r.MTU = netip.Addr{}, false, unix.RT_SCOPE_LINK, netip.MustParseAddr("192.0.2.1"), 1400
		})},
		{"onlink", "172.16.4.0/22 via 192.0.2.9 dev eth0 onlink proto 147", with(func(r *Route) { r.Extended = true })},
		{"two hops", "172.16.4.0/22 proto 147 nexthop via 192.0.2.9 nexthop via 192.0.2.8", with(func(r *Route) { r.Extended = true })},
		{"IPv6 gateway", "172.16.4.0/22 via inet6 fe80::1 dev eth0 proto 147", with(func(r *Route) { r.Extended, r.Via = true, netip.Addr{} })},
	}
	for _, tt := range tests {
		sub, err := Subscribe(netns.NsHandle(host.FD), unix.RTNLGRP_IPV4_ROUTE)
		must(t, err)
		host.Run(t, "sh", "-c", "ip route add "+tt.text)
		messages, _, err := sub.socket.Receive()
		sub.Close()
		must(t, err)
		tt.want.Dst = netip.MustParsePrefix("172.16.4.0/22")
		got := ours(t, c)
		if len(got) != 1 || got[0] != tt.want {
			t.Fatalf("%s:\ngot  %+v\nwant %+v", tt.name, got, tt.want)
		}
		notified, ok := ParseRoute(messages[0].Data)
		if tt.name == "two hops" {
			notified.Via, notified.Index = gateway, eth0.Index
		}
		if !ok || notified != tt.want {
			t.Errorf("%s:\nnotified %+v\nwant     %+v", tt.name, notified, tt.want)
		}
		must(t, c.RouteDel(got[0].Netlink()))
		if left := ours(t, c); len(left) != 0 {
			t.Fatalf("%s: left %+v", tt.name, left)
		}
		if tt.want.Extended {
			continue
		}
		route := tt.want.Netlink()
		route.Priority = int(int32(route.Priority)) // as on a 32-bit machine
		must(t, c.RouteAdd(route))
		if got := ours(t, c); len(got) != 1 || got[0] != tt.want {
			t.Errorf("%s, made here: %+v", tt.name, got)
		}
		errs := []error{c.RouteAdd(route), c.RouteReplace(route), c.RouteDel(route), c.RouteDel(route)}
		if !errors.Is(errs[0], unix.EEXIST) || errs[1] != nil || errs[2] != nil || !errors.Is(errs[3], unix.ESRCH) {
			t.Errorf("%s: %v", tt.name, errs)
		}
	}
}

func ours(t *testing.T, c *Conn) (out []Route) {
	t.Helper()
	rs, err := c.Routes()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rs {
		if r.Protocol == 147 {
			out = append(out, r)
		}
	}
	return out
}

// TestRouteDelSparesOthers: a route with the same key and another protocol
// is never hit.
func TestRouteDelSparesOthers(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	c := dial(t, host, unix.NETLINK_ROUTE)
	host.Run(t, "ip", "route", "add", "172.16.4.0/22", "via", "192.0.2.9", "proto", "static")
	host.Run(t, "ip", "route", "append", "172.16.4.0/22", "via", "192.0.2.9", "proto", "147")
	r := ours(t, c)[0]
	must(t, c.RouteDel(r.Netlink()))
	if err := c.RouteDel(r.Netlink()); !errors.Is(err, unix.ESRCH) {
		t.Errorf("the second delete: %v", err)
	}
	if out := host.Run(t, "ip", "route", "show", "proto", "static"); out == "" {
		t.Error("the static route is gone")
	}
}

// TestRoutesOfNewNamespace: a namespace without a main table has no routes, and the strict
// checking of the dump does not break the calls after it.
func TestRoutesOfNewNamespace(t *testing.T) {
	t.Parallel()
	need.Root(t)
	ns, err := nsx.New()
	must(t, err)
	defer func() { must(t, ns.Close()) }()
	c, err := Dial(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	must(t, err)
	defer c.Close()
	if routes, err := c.Routes(); err != nil || len(routes) > 0 {
		t.Errorf("%v, %v", routes, err)
	}
	if _, err := c.RuleList(netlink.FAMILY_V4); err != nil {
		t.Errorf("list rules: %v", err)
	}
}

// TestLookupKinds looks up a destination of every kind.
func TestLookupKinds(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 1)
	host := lan.Hosts[0]
	c := dial(t, host, unix.NETLINK_ROUTE)
	host.Run(t, "ip", "route", "add", "unreachable", "198.18.0.0/15")
	host.Run(t, "ip", "route", "add", "203.0.113.0/24", "via", "inet6", "fe80::1", "dev", "eth0")
	eth0, err := c.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	router := netip.MustParseAddr("192.0.2.254")
	tests := []struct {
		addr string
		ok   func(Lookup) bool
	}{
		{"192.0.2.9", func(l Lookup) bool {
			return l.Err == nil && !l.Routed && l.Index == eth0.Index && l.Type == unix.RTN_UNICAST && !l.LinkDown
		}},
		{"198.51.100.1", func(l Lookup) bool { return l.Err == nil && l.Via == router && l.Routed && l.Dst.Bits() == 0 }},
		{"198.18.0.1", func(l Lookup) bool { return errors.Is(l.Err, unix.EHOSTUNREACH) }},
		{"203.0.113.1", func(l Lookup) bool { return l.Err == nil && l.Routed && !l.Via.IsValid() }},
		{"192.0.2.1", func(l Lookup) bool { return l.Err == nil && l.Type == unix.RTN_LOCAL && l.Index == eth0.Index }},
		{"192.0.2.255", func(l Lookup) bool { return l.Err == nil && l.Type == unix.RTN_BROADCAST }},
	}
	for _, tt := range tests {
		if l, err := c.LookupRoute(Query{Dst: netip.MustParseAddr(tt.addr)}); err != nil || !tt.ok(l) {
			t.Errorf("%s: %+v, %v", tt.addr, l, err)
		}
	}
	onLink := Query{Dst: netip.MustParseAddr("192.0.2.9")}
	lan.Outside.Run(t, "ip", "link", "set", "port1", "down")
	// The kernel acts on a lost carrier a while later, on a work queue.
	wait.Until(t, "the route loses its carrier", func() error {
		got, err := c.LookupRoute(onLink)
		if err == nil && !got.LinkDown {
			return fmt.Errorf("%+v", got)
		}
		return err
	})
	// A rule and another table have their say.
	host.Run(t, "ip", "rule", "add", "to", "192.0.2.9", "lookup", "77")
	host.Run(t, "ip", "route", "add", "192.0.2.9", "via", "192.0.2.254", "table", "77")
	if got, err := c.LookupRoute(onLink); err != nil || got.Via != router {
		t.Errorf("by a rule: %+v, %v", got, err)
	}
}

// TestLookupRoute: the table that answers, and what the kernel does with a packet that
// comes in, are told.
func TestLookupRoute(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	c := dial(t, host, unix.NETLINK_ROUTE)
	for _, cmd := range []string{
		"ip link add br0 type bridge", "ip address add 172.16.0.1/22 dev br0", "ip link set br0 up",
		"ip route add 172.16.4.0/22 via 192.0.2.2 proto 147", "ip route add blackhole 172.16.8.0/22 table 100",
		"ip rule add to 172.16.8.0/22 lookup 100 pref 90", "ip route add 172.16.12.0/22 via 192.0.2.9 table 1000", "ip rule add from 172.16.0.0/22 to 172.16.12.0/22 lookup 1000 pref 91",
		"sysctl -qw net.ipv4.conf.br0.forwarding=1",
	} {
		host.Run(t, "sh", "-c", cmd)
	}
	br0, err := c.LinkByName("br0")
	if err != nil {
		t.Fatal(err)
	}
	from := netip.MustParseAddr("172.16.0.2")
	ask := func(dst string, src netip.Addr, in int) Lookup {
		t.Helper()
		a, err := c.LookupRoute(Query{Dst: netip.MustParseAddr(dst), Src: src, In: in})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	if a := ask("172.16.4.9", from, br0.Index); a.Err != nil || a.Table != unix.RT_TABLE_MAIN || a.Via != netip.MustParseAddr("192.0.2.2") || a.Protocol != 147 {
		t.Errorf("a peer's subnet: %+v", a)
	}
	if a := ask("172.16.12.9", from, br0.Index); a.Err != nil || a.Table != 1000 {
		t.Errorf("by a rule: %+v", a)
	}
	if a := ask("172.16.8.9", netip.Addr{}, 0); a.Err == nil {
		t.Errorf("a blackhole: %+v", a)
	}
	if a := ask("172.16.0.1", from, br0.Index); a.Err != nil || a.Type != unix.RTN_LOCAL || a.Table != unix.RT_TABLE_LOCAL {
		t.Errorf("the host itself: %+v", a)
	}
	host.Run(t, "sysctl", "-qw", "net.ipv4.conf.br0.forwarding=0")
	if a := ask("172.16.4.9", from, br0.Index); !errors.Is(a.Err, unix.EHOSTUNREACH) {
		t.Errorf("without forwarding: %+v", a)
	}
}

// TestIPv6RoutesListedOnce: the kernel resumes a long dump by counting routes, so one that is added
// meanwhile makes it repeat another. Callers would take that for a duplicate, and delete the route.
func TestIPv6RoutesListedOnce(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	c, writer := dial(t, host, unix.NETLINK_ROUTE), dial(t, host, unix.NETLINK_ROUTE)
	eth0, err := c.LinkByName("eth0")
	must(t, err)
	add := func(i int) error {
		dst := netip.MustParsePrefix(fmt.Sprintf("fd00:a::%x/128", i))
		return writer.RouteReplace(Route{Dst: dst, Index: eth0.Index, Type: unix.RTN_UNICAST, Protocol: 147}.Netlink())
	}
	const before, meanwhile = 1000, 4000
	for i := range before {
		must(t, add(meanwhile+i))
	}
	added := make(chan error, 1)
	go func() {
		var errs []error
		for i := range meanwhile {
			errs = append(errs, add(i))
		}
		added <- errors.Join(errs...)
	}()
	for len(added) == 0 && !t.Failed() {
		list, err := c.FamilyRoutes(unix.AF_INET6)
		distinct := map[Route]bool{}
		for _, r := range list {
			distinct[r] = true
		}
		if err != nil || len(distinct) != len(list) || len(list) < before {
			t.Errorf("%d routes, %d of them distinct: %v", len(list), len(distinct), err)
		}
	}
	must(t, <-added)
}
