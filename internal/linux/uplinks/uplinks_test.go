package uplinks

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

func link(index int, name, kind string, master int) nlx.Link {
	l := nlx.Link{Kind: kind}
	l.Index, l.Name, l.MasterIndex = index, name, master
	return l
}

func TestSelect(t *testing.T) {
	t.Parallel()
	ours, tun := link(11, "stellar0", "bridge", 0), link(13, "tun0", "tuntap", 0)
	ours.Group, tun.Flags = linkGroup, net.FlagPointToPoint
	h := Host{Links: []nlx.Link{
		link(1, "lo", "device", 0), link(2, "eth0.7", "vlan", 0), link(3, "wg0", "wireguard", 0), link(4, "unused", "device", 0),
		link(5, "docker0", "bridge", 0), link(6, "veth1", "veth", 5), link(7, "virbr0", "bridge", 0), link(8, "tap0", "tuntap", 7),
		link(9, "br0", "bridge", 0), link(10, "eth2", "device", 9), ours, link(12, "lab0", "bridge", 0), tun,
		link(14, "cali1", "veth", 0), link(15, "wan", "bridge", 0),
	}}
	for _, i := range []int{1, 2, 3, 5, 7, 9, 11, 12} {
		h.Addrs = append(h.Addrs, nlx.Addr{Index: i, Prefix: netip.MustParsePrefix("192.0.2.1/24")})
	}
	for i, dst := range map[int]string{5: "172.17.0.0/16", 13: "10.8.0.0/24", 14: "10.9.0.2/32", 15: "0.0.0.0/0"} {
		h.Routes = append(h.Routes, nlx.Route{Index: i, Type: unix.RTN_UNICAST, Dst: netip.MustParsePrefix(dst)})
	}
	if diff := cmp.Diff([]string{"br0", "eth0.7", "lab0", "tun0", "wan", "wg0"}, Names(h.Select([]string{"lab0"}))); diff != "" {
		t.Error(diff)
	}
}

func TestSourceRoutes(t *testing.T) {
	t.Parallel()
	from := func(src string, table uint32) nlx.PolicyRule {
		return nlx.PolicyRule{Priority: 100, Lookup: true, Table: table, Src: netip.MustParsePrefix(src)}
	}
	byPort := from("192.0.2.1/32", 7)
	byPort.Extended = true
	for name, tt := range map[string]struct {
		rules []nlx.PolicyRule
		marks []uint32
	}{
		"no rule":                  {},
		"another host's address":   {rules: []nlx.PolicyRule{from("192.0.2.9/32", 7)}},
		"more selectors":           {rules: []nlx.PolicyRule{byPort}},
		"one table":                {[]nlx.PolicyRule{from("192.0.2.1/32", 7), from("198.51.100.0/24", 7)}, []uint32{0x9a000000}},
		"two tables with one slot": {[]nlx.PolicyRule{from("192.0.2.1/32", 7), from("198.51.100.1/32", 39)}, []uint32{0x9a000000, 0x9b000000}},
		"the host uses the mark":   {[]nlx.PolicyRule{from("192.0.2.1/32", 7), {Mark: 0x02000000, Mask: 0x02000000}}, []uint32{0x9c000000}},
	} {
		h := Host{
			Links: []nlx.Link{link(2, "eth0", "device", 0), link(3, "eth1", "device", 0)}, Rules: tt.rules,
			Addrs: []nlx.Addr{{Index: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}, {Index: 3, Prefix: netip.MustParsePrefix("198.51.100.1/24")}},
		}
		routes := h.SourceRoutes(h.Links)
		var marks []uint32
		for _, s := range routes {
			marks = append(marks, s.Mark)
		}
		if !slices.Equal(marks, tt.marks) {
			t.Errorf("%s: marks %x, want %x", name, marks, tt.marks)
		}
		subnets := []netip.Prefix{netip.MustParsePrefix("172.16.0.0/22")}
		h.Rules = append(h.Rules, SourceRules(routes, subnets)...)
		if add, remove := h.Diff(SourceRules(h.SourceRoutes(h.Links), subnets)); len(add)+len(remove) > 0 {
			t.Errorf("%s: a second round adds %v and removes %v", name, add, remove)
		}
	}
}
