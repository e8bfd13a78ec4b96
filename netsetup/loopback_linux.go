package netsetup

import (
	"errors"
	"fmt"
	"math"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/nlx"
)

const (
	// loopbackFilterPriority is the tc priority of the filter that runs dropLoopback.
	loopbackFilterPriority = 147

	ethernetHeader  = 14
	ipv4Source      = ethernetHeader + 12 // offsets in the frame
	ipv4Destination = ethernetHeader + 16
	loopbackNet     = 127
	tcActUnspec     = math.MaxUint32 // TC_ACT_UNSPEC: the next filter decides
)

// dropLoopback is a classic BPF program that drops IPv4 packets from or to 127.0.0.0/8.
var dropLoopback = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ipv4Source},
	{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 3, K: loopbackNet},
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ipv4Destination},
	{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 1, K: loopbackNet},
	{Code: unix.BPF_RET | unix.BPF_K, K: tcActUnspec},
	{Code: unix.BPF_RET | unix.BPF_K, K: uint32(netlink.TC_ACT_SHOT)},
}

// loopbackFilter returns the requests that run dropLoopback on a link, in both directions.
func loopbackFilter(c *nlx.Conn, index int) []nlx.Request {
	requests := []nlx.Request{{Op: "add clsact qdisc", Ignore: unix.EEXIST, Send: func() error {
		return c.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}})
	}}}
	for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
		filter := netlink.FilterAttrs{LinkIndex: index, Handle: 1, Parent: parent, Priority: loopbackFilterPriority, Protocol: unix.ETH_P_IP}
		requests = append(requests, nlx.Request{Op: "add tc filter", Ignore: unix.EEXIST, Send: func() error { return c.FilterAddClassicBPF(filter, dropLoopback) }})
	}
	return requests
}

// openLoopback has the kernel take answers to 127.0.0.1 from a link. Before that guardLoopback
// must keep containers from sending there.
func openLoopback(c *nlx.Conn, index int) error {
	if err := c.LinkSetIPv4Conf(index, nlx.Setting{Number: nlx.ConfRouteLocalnet, Value: 1}); err != nil {
		return fmt.Errorf("set route_localnet of link %d: %w", index, err)
	}
	return nil
}

// guardLoopback has a filter drop what a container's link brings for 127.0.0.1: one that no
// change of nftables rules takes away. It is idempotent.
func guardLoopback(c *nlx.Conn, index int) error {
	if err := nlx.Sequence(loopbackFilter(c, index)...); err != nil {
		return fmt.Errorf("%w: link %d: %w", ErrLocalPort, index, err)
	}
	return nil
}

func (r *routed) expose(c *nlx.Conn, p port) error {
	if err := guardLoopback(c, p.HostIndex); err != nil {
		return err
	}
	return openLoopback(c, p.HostIndex)
}

// expose needs the filter at all ports of the bridge: with br_netfilter an answer has the
// address 127.0.0.1 already when it comes out of the bridge.
func (b *bridged) expose(c *nlx.Conn, p port) error {
	if err := b.openLoopback(c); err != nil {
		return err
	}
	// With br_netfilter, what a container sends to its own published port goes back by the
	// bridge.
	if err := c.LinkSetBridgePort(p.HostIndex, b.want(p).port); err != nil {
		return fmt.Errorf("set hairpin mode of %s: %w", p.HostIfname, err)
	}
	return nil
}

// openLoopback opens the way through the bridge, once. From then on host puts the filter on
// new ports.
func (b *bridged) openLoopback(c *nlx.Conn) error {
	if b.loopback.Load() {
		return nil
	}
	b.guarded.Store(true)
	for _, p := range b.n.table.all() {
		if err := guardLoopback(c, p.HostIndex); err != nil && !errors.Is(err, unix.ENODEV) {
			b.guarded.Store(false)
			return err
		}
	}
	b.loopback.Store(true) // from now on a repair opens it, too
	return openLoopback(c, int(b.index.Load()))
}

// unfiltered reads that somebody has taken a filter away: ours may be gone, too.
func (w *watch) unfiltered(body []byte) {
	if p, ok := w.n.table.at(int(nl.DeserializeTcMsg(body).Ifindex)); ok {
		w.suspect(p)
	}
}
