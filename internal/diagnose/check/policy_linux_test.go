package check

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
	"stellar.io/stellar/internal/testx"
)

// TestForeignFilters: tc filters are read back, without Stellar's own but with another at its priority.
func TestForeignFilters(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "sh", "-ec", `
ip link add v0 type veth peer name v1
tc qdisc add dev v0 clsact
tc filter add dev v0 ingress pref 1 bpf da bytecode '1,6 0 0 2'
tc filter add dev v0 egress pref 147 protocol ip handle 2 bpf da bytecode '1,6 0 0 2'
`)
	c, err := nlx.Dial(netns.NsHandle(ns.FD), unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	v0, err := c.LinkByName("v0")
	if err != nil {
		t.Fatal(err)
	}
	own := netlink.FilterAttrs{LinkIndex: v0.Index, Handle: 1, Parent: netlink.HANDLE_MIN_EGRESS, Priority: tcfilter.Priority, Protocol: unix.ETH_P_IP}
	if err := c.FilterAddClassicBPF(own, tcfilter.DropLoopback()); err != nil {
		t.Fatal(err)
	}
	const absent = 99
	for index, want := range map[int][]TrafficFilter{v0.Index: {{"bpf", true, 1, 1}, {"bpf", false, 147, 2}}, v0.ParentIndex: nil, absent: nil} {
		if got, err := foreignFilters(c, index); err != nil || !slices.Equal(got, want) {
			t.Errorf("link %d: %+v, %v; want %+v", index, got, err, want)
		}
	}
}

func TestBlockPolicies(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	ns.Run(t, "sh", "-ec", `
ip xfrm policy add src 0.0.0.0/0 dst 172.16.4.0/22 dir fwd action block
ip xfrm policy add src 0.0.0.0/0 dst 172.16.8.0/22 dir out action allow
ip xfrm policy add src ::/0 dst 2001:db8::/32 dir out action block
`)
	got, _, err := ipsecPolicies(netns.NsHandle(ns.FD))
	want := []firewall.XfrmPolicy{{Src: netip.MustParsePrefix("0.0.0.0/0"), Dst: netip.MustParsePrefix("172.16.4.0/22"), Direction: "fwd"}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}
