package host

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/tcfilter"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// snapshotAfter runs a script in a new namespace, and reads that namespace.
func snapshotAfter(t *testing.T, script string) (*Snapshot, *testx.NetNS) {
	t.Helper()
	need.Programs(t, "tc", "nft")
	ns := testx.NewNetNS(t)
	ns.Run(t, "sh", "-ec", script)
	s, err := Open(ns.FD, unix.AF_INET)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if err := s.ReadFilters(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s, ns
}

// Stellar's own filter is omitted, but not another one at its priority, and the fix deletes only that one.
func TestTCFilters(t *testing.T) {
	t.Parallel()
	own := fmt.Sprint(len(tcfilter.DropLoopback()))
	for _, op := range tcfilter.DropLoopback() {
		own += fmt.Sprintf(",%d %d %d %d", op.Code, op.Jt, op.Jf, op.K)
	}
	s, ns := snapshotAfter(t, `
ip link add v0 type veth peer name v1
tc qdisc add dev v0 clsact
tc filter add dev v0 ingress pref 1 bpf da bytecode '1,6 0 0 0'
tc filter add dev v0 ingress pref 2 protocol ipv6 bpf da bytecode '1,6 0 0 2'
tc filter add dev v0 ingress pref 3 bpf da bytecode '2,32 0 0 0,22 0 0 0'
tc filter add dev v0 egress pref 147 protocol ip bpf da bytecode '`+own+`'
tc filter add dev v0 egress pref 147 protocol ip bpf da bytecode '1,6 0 0 2'
`)
	var got []string
	for _, f := range s.TC["v0"] {
		got = append(got, fmt.Sprint(f.Side, " ", f.Priority, f.MayDrop, f.DropsAll))
	}
	want := []string{"ingress 1 false false", "ingress 3 true false", "egress 147 true true"}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	f := s.TC["v0"][2]
	ns.Run(t, "sh", "-ec", tcfilter.DeleteCommand("v0", f.Side, f.Priority, f.Kind, f.Handle))
	left := ns.Run(t, "tc", "filter", "show", "dev", "v0", "egress")
	if !strings.Contains(left, own) || strings.Count(left, "bytecode") != 1 {
		t.Errorf("after the fix:\n%s", left)
	}
}

func TestXfrmPolicies(t *testing.T) {
	t.Parallel()
	s, _ := snapshotAfter(t, `
ip xfrm policy add src 0.0.0.0/0 dst 172.16.4.0/22 dir fwd action block
ip xfrm policy add src 0.0.0.0/0 dst 172.16.8.0/22 proto tcp dir out action allow
ip xfrm policy add src ::/0 dst 2001:db8::/32 dir out action block
`)
	all := netip.MustParsePrefix("0.0.0.0/0")
	want := []XfrmPolicy{
		{Src: all, Dst: netip.MustParsePrefix("172.16.4.0/22"), Direction: "fwd", Blocks: true},
		{Src: all, Dst: netip.MustParsePrefix("172.16.8.0/22"), Direction: "out", Partial: true},
	}
	slices.SortFunc(s.Xfrm, func(a, b XfrmPolicy) int { return a.Dst.Compare(b.Dst) })
	if !slices.Equal(s.Xfrm, want) {
		t.Errorf("got %+v, want %+v", s.Xfrm, want)
	}
}

// A running agent repairs a wrong FDB entry before a whole-node test could see it.
func TestBridgePortAndSysctls(t *testing.T) {
	t.Parallel()
	s, _ := snapshotAfter(t, `
ip link add br0 type bridge
ip link add name port master br0 type veth
bridge fdb add 02:00:00:00:00:01 dev port master static
cd /proc/sys/net/ipv4/conf
echo 0 >all/forwarding; echo 1 >br0/forwarding
echo 1 >all/rp_filter; echo 0 >br0/rp_filter; echo 2 >port/rp_filter
`)
	if got := s.BridgePort("br0", "02:00:00:00:00:01"); got != "port" {
		t.Errorf("the FDB leads to %q", got)
	}
	if s.ForwardingOff("br0") || !s.ForwardingOff("port") || s.ForwardingOff("absent") {
		t.Error("forwarding should be off on the port only")
	}
	if !s.StrictRPFilter("br0") || s.StrictRPFilter("port") {
		t.Error("rp_filter should be strict on the bridge only")
	}
}
