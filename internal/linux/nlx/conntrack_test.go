package nlx

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// flow is an entry of UDP; from is where answers come from, to where they go.
type flow struct{ src, dst, from, to netip.Addr }

func addFlow(f flow, port int) *netlink.ConntrackFlow { return addFlowTo(f, port, 53) }

func addFlowTo(f flow, port int, to uint16) *netlink.ConntrackFlow {
	return &netlink.ConntrackFlow{
		FamilyType: netlink.FAMILY_V4, TimeOut: 600,
		Forward: netlink.IPTuple{Protocol: unix.IPPROTO_UDP, SrcIP: f.src.AsSlice(), DstIP: f.dst.AsSlice(), SrcPort: uint16(port), DstPort: to},
		Reverse: netlink.IPTuple{Protocol: unix.IPPROTO_UDP, SrcIP: f.from.AsSlice(), DstIP: f.to.AsSlice(), SrcPort: to, DstPort: uint16(port)},
	}
}

func addFlows(t testing.TB, c *Conn, flows []*netlink.ConntrackFlow) {
	t.Helper()
	for _, f := range flows {
		must(t, c.ConntrackCreate(netlink.ConntrackTable, netlink.FAMILY_V4, f))
	}
}

func anyAddr(netip.Addr) bool { return true }

// TestDeleteTranslatedFlows deletes the connections of an address that only NAT knows, once the caller confirms it.
func TestDeleteTranslatedFlows(t *testing.T) {
	c := dial(t, testx.NewNetNS(t), unix.NETLINK_NETFILTER)
	addr := netip.MustParseAddr
	lease, inner, peer := addr("172.16.0.2"), addr("172.16.0.130"), addr("172.16.4.2")
	addFlows(t, c, []*netlink.ConntrackFlow{
		addFlow(flow{peer, lease, inner, peer}, 1000), addFlow(flow{inner, peer, peer, lease}, 1001), addFlow(flow{peer, inner, inner, peer}, 1002),
	})
	if n, err := c.DeleteFlows(nil, []netip.Addr{lease}, func(netip.Addr) bool { return false }); n != 0 || err != nil {
		t.Errorf("without a confirmation: %d deleted, %v", n, err)
	}
	if n, err := c.DeleteFlows(nil, []netip.Addr{lease}, anyAddr); n != 2 || err != nil {
		t.Errorf("%d deleted, want 2: %v", n, err)
	}
}

// TestDeleteFlows: the connections of an address are deleted, whichever end of a
// translation it is, and nobody else's.
func TestDeleteFlows(t *testing.T) { deleteFlowsAmong(t, 2000) }

// deleteFlowsAmong deletes connections beside many others, and returns the time of the
// slowest DeleteFlows.
func deleteFlowsAmong(t testing.TB, many int) (slowest time.Duration) {
	ns := testx.NewNetNS(t)
	c := dial(t, ns, unix.NETLINK_NETFILTER)
	addr := netip.MustParseAddr
	host, out, other := addr("192.0.2.1"), addr("198.51.100.7"), addr("172.16.0.3")
	var flows []*netlink.ConntrackFlow
	for i := range many {
		peer := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8 >> 8), byte(i >> 8)})
		flows = append(flows, addFlow(flow{other, peer, peer, other}, 1000+i%256))
	}
	addFlows(t, c, flows)
	ends := func(a netip.Addr) []flow {
		return []flow{
			{a, out, out, a},    // begun by the container
			{a, out, out, host}, // the same, masqueraded
			{out, a, a, out},    // begun by others
			{out, host, a, out}, // the same, by a published port
		}
	}
	left := func() int {
		t.Helper()
		data, err := dump(c, parseFlow, ctGet, conntrackMsg(unix.AF_INET))
		if err != nil {
			t.Fatal(err)
		}
		return len(data)
	}
	for _, size := range []int{1, 2, 200} {
		var addrs []netip.Addr
		flows = nil
		for i := range size {
			a := netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})
			addrs = append(addrs, a)
			for k, f := range ends(a) {
				flows = append(flows, addFlow(f, 2000+10*i+k))
			}
		}
		addFlows(t, c, flows)
		begin := time.Now()
		n, err := c.DeleteFlows(addrs, nil, anyAddr)
		slowest = max(slowest, time.Since(begin))
		if err != nil || n != len(flows) || left() != many {
			t.Errorf("%d addresses: %d of %d deleted, %d of %d others are left, %v", size, n, len(flows), left(), many, err)
		}
	}
	all := func(Flow) bool { return true }
	for _, ports := range [][]uint16{{5353}, {5353, 5354, 5355, 5356, 5357}} {
		flows = nil
		for _, port := range ports {
			flows = append(flows, addFlowTo(flow{out, host, host, out}, 3000, port))
		}
		addFlows(t, c, flows)
		n, err := c.DeleteFlowsTo(unix.IPPROTO_UDP, ports, all)
		if err != nil || n != len(ports) || left() != many {
			t.Errorf("to %d ports: %d deleted, %d of %d others are left, %v", len(ports), n, left(), many, err)
		}
	}
	if n, err := c.DeleteFlowsTo(unix.IPPROTO_TCP, []uint16{53}, all); n != 0 || err != nil {
		t.Errorf("of another protocol: %d, %v", n, err)
	}
	if n, err := c.DeleteFlows(nil, nil, anyAddr); n != 0 || err != nil {
		t.Errorf("no address: %d, %v", n, err)
	}
	return slowest
}
