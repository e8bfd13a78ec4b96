package nlx

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// Constants of linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_common.h.
const (
	ctNew          = unix.NFNL_SUBSYS_CTNETLINK << 8
	ctaTimeout     = 7
	ctaProtoNumber = 1
	ctConfirmed    = 1 << 3
)

// flow is an entry of UDP; from is where answers come from, to where they go.
type flow struct{ src, dst, from, to netip.Addr }

func addFlow(f flow, port int) *Message { return addFlowTo(f, port, 53) }

func addFlowTo(f flow, port int, to uint16) *Message {
	tuple := func(m *Message, attr uint16, src, dst netip.Addr, sport, dport uint16) {
		m.Nest(unix.NLA_F_NESTED|attr, func() {
			m.Nest(unix.NLA_F_NESTED|ctaTupleIP, func() { m.Bytes(ctaIPv4Src, src.AsSlice()).Bytes(ctaIPv4Dst, dst.AsSlice()) })
			m.Nest(unix.NLA_F_NESTED|ctaTupleProto, func() {
				m.Uint8(ctaProtoNumber, unix.IPPROTO_UDP)
				m.Bytes(ctaProtoSrc, binary.BigEndian.AppendUint16(nil, sport)).Bytes(ctaProtoDst, binary.BigEndian.AppendUint16(nil, dport))
			})
		})
	}
	m := NewMessage(ctNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL).Raw([]byte{unix.AF_INET, 0, 0, 0})
	tuple(m, ctaTupleOrig, f.src, f.dst, uint16(port), to)
	tuple(m, ctaTupleReply, f.from, f.to, to, uint16(port))
	m.Bytes(ctaStatus, binary.BigEndian.AppendUint32(nil, ctConfirmed))
	return m.Bytes(ctaTimeout, binary.BigEndian.AppendUint32(nil, 600))
}

func addFlows(t testing.TB, c *Conn, msgs []*Message) {
	t.Helper()
	for len(msgs) > 0 {
		n := min(200, len(msgs))
		replies, err := c.Do(msgs[:n]...)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range replies {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		msgs = msgs[n:]
	}
}

// TestDeleteFlows: the connections of an address are deleted, whichever end of a
// translation it is, and nobody else's.
func TestDeleteFlows(t *testing.T) { deleteFlowsAmong(t, 2000) }

// deleteFlowsAmong deletes connections beside many others, and returns the time of the
// slowest DeleteFlows.
func deleteFlowsAmong(t testing.TB, many int) (slowest time.Duration) {
	ns := testx.NewNetNS(t)
	c, err := Dial(ns.FD, unix.NETLINK_NETFILTER)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	addr := netip.MustParseAddr
	host, out, other := addr("192.0.2.1"), addr("198.51.100.7"), addr("172.16.0.3")
	var msgs []*Message
	for i := range many {
		peer := netip.AddrFrom4([4]byte{10, 1, byte(i >> 8 >> 8), byte(i >> 8)})
		msgs = append(msgs, addFlow(flow{other, peer, peer, other}, 1000+i%256))
	}
	addFlows(t, c, msgs)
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
		data, err := c.Dump(listFlows())
		if err != nil {
			t.Fatal(err)
		}
		return len(data)
	}
	for _, size := range []int{1, 2, 200} {
		var addrs []netip.Addr
		msgs = nil
		for i := range size {
			a := netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})
			addrs = append(addrs, a)
			for k, f := range ends(a) {
				msgs = append(msgs, addFlow(f, 2000+10*i+k))
			}
		}
		addFlows(t, c, msgs)
		begin := time.Now()
		n, err := c.DeleteFlows(addrs)
		slowest = max(slowest, time.Since(begin))
		if err != nil || n != len(msgs) || left() != many {
			t.Errorf("%d addresses: %d of %d deleted, %d of %d others are left, %v", size, n, len(msgs), left(), many, err)
		}
	}
	all := func(Flow) bool { return true }
	for _, ports := range [][]uint16{{5353}, {5353, 5354, 5355, 5356, 5357}} {
		msgs = nil
		for _, port := range ports {
			msgs = append(msgs, addFlowTo(flow{out, host, host, out}, 3000, port))
		}
		addFlows(t, c, msgs)
		n, err := c.DeleteFlowsTo(unix.IPPROTO_UDP, ports, all)
		if err != nil || n != len(ports) || left() != many {
			t.Errorf("to %d ports: %d deleted, %d of %d others are left, %v", len(ports), n, left(), many, err)
		}
	}
	if n, err := c.DeleteFlowsTo(unix.IPPROTO_TCP, []uint16{53}, all); n != 0 || err != nil {
		t.Errorf("of another protocol: %d, %v", n, err)
	}
	if n, err := c.DeleteFlows(nil); n != 0 || err != nil {
		t.Errorf("no address: %d, %v", n, err)
	}
	return slowest
}
