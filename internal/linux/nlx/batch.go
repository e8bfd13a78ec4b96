package nlx

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// maxBatch is the maximum number of messages per system call. The socket's buffer must have room for an error reply to
// each of them.
const maxBatch = 64

// Message is an idempotent change for Batch.
type Message struct {
	op         string // names the operation in errors
	subject    netip.Prefix
	typ, flags int
	data       []nl.NetlinkRequestData
	ignore     []syscall.Errno
}

// absent lists the errors that a delete request returns if the object or its interface is gone, or if IPv6 is disabled
// on the interface.
var absent = []syscall.Errno{unix.ENOENT, unix.ESRCH, unix.EADDRNOTAVAIL, unix.ENODEV, unix.ENXIO}

// Batch sends the messages in order, up to maxBatch per system call, and returns the first error. After a failure, the
// kernel still processes the remaining messages of the same system call.
func (c *Conn) Batch(messages ...Message) error {
	for chunk := range slices.Chunk(messages, maxBatch) {
		if err := c.batch(chunk); err != nil {
			return err
		}
	}
	return nil
}

func (c *Conn) batch(messages []Message) (failed error) {
	var out []byte
	first := c.raw.Seq + 1
	for i, m := range messages {
		req := c.request(m.typ, m.flags, m.data...)
		if i == len(messages)-1 { // Request an ACK only for the last message. Errors are always reported.
			req.Flags |= unix.NLM_F_ACK
		}
		c.raw.Seq++
		req.Seq = c.raw.Seq
		out = append(out, req.Serialize()...)
	}
	if err := unix.Sendto(c.raw.Socket.GetFd(), out, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("send netlink requests: %w", err)
	}
	for {
		replies, err := c.receive()
		if err != nil {
			return fmt.Errorf("receive netlink replies: %w", err)
		}
		for _, r := range replies {
			i := r.Header.Seq - first
			if r.Header.Type != unix.NLMSG_ERROR || i >= uint32(len(messages)) {
				continue
			}
			m, errno := messages[i], errnoOf(r)
			if errno != 0 && failed == nil && !slices.Contains(m.ignore, errno) {
				failed = fmt.Errorf("%s %s: %w", m.op, m.subject, errno)
			}
			if int(i) == len(messages)-1 {
				return failed
			}
		}
	}
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// MarkedAddr is an IPv6 /128 address that has no prefix route and skips duplicate address detection. Its Mark is stored
// in the otherwise unused metric attribute, because kernels before 5.18 cannot tag addresses with a protocol.
type MarkedAddr struct {
	Index int
	Addr  netip.Addr
	Mark  uint32
	// Deprecated makes the kernel avoid the address as a source, unless a route specifies it or there is no
	// alternative.
	Deprecated bool
}

func (a MarkedAddr) data() []nl.NetlinkRequestData {
	msg := nl.NewIfAddrmsg(unix.AF_INET6)
	msg.Index, msg.Prefixlen = uint32(a.Index), uint8(a.Addr.BitLen())
	return []nl.NetlinkRequestData{msg, nl.NewRtAttr(unix.IFA_LOCAL, a.Addr.AsSlice())}
}

// Add returns a message that adds the address. The message fails with unix.EACCES if IPv6 is disabled. The address
// becomes usable a moment later, when LookupRoute reports it as local.
func (a MarkedAddr) Add() Message {
	data := append(a.data(), nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)),
		nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(a.Mark)))
	if a.Deprecated {
		lifetimes := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Valid: math.MaxUint32}}
		data = append(data, nl.NewRtAttr(unix.IFA_CACHEINFO, lifetimes.Serialize()))
	}
	return Message{"add address", single(a.Addr), unix.RTM_NEWADDR, unix.NLM_F_CREATE | unix.NLM_F_EXCL, data, []syscall.Errno{unix.EEXIST}}
}

// Delete returns a message that deletes the address.
func (a MarkedAddr) Delete() Message {
	return Message{"delete address", single(a.Addr), unix.RTM_DELADDR, 0, a.data(), absent}
}

// MarkedAddrs returns an interface's IPv6 addresses that have the given mark.
func (c *Conn) MarkedAddrs(index int, mark uint32) ([]MarkedAddr, error) {
	addrs, err := dump(c, func(b []byte) (MarkedAddr, bool) {
		msg := nl.DeserializeIfAddrmsg(b)
		a := MarkedAddr{
			Index: int(msg.Index), Addr: IP(attr(b, msg.Len(), unix.IFA_ADDRESS)),
			Mark: number(attr(b, msg.Len(), unix.IFA_RT_PRIORITY)), Deprecated: msg.Flags&unix.IFA_F_DEPRECATED != 0,
		}
		return a, msg.Family == unix.AF_INET6 && msg.Prefixlen == 128 && a.Index == index && a.Mark == mark
	}, unix.RTM_GETADDR, nl.NewIfAddrmsg(unix.AF_INET6))
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return addrs, nil
}

// HasAddrIn reports whether an interface in another namespace has the address. nsid is that namespace's ID as seen from
// c's namespace. The error is unix.EINVAL if the namespace is gone.
func (c *Conn) HasAddrIn(nsid, index int, a netip.Addr) (bool, error) {
	addrs, err := c.AddrsIn(nsid, index, int(family(a)))
	return slices.Contains(addrs, a), err
}

// AddrsIn returns the addresses of one family on an interface in the namespace with the ID nsid.
func (c *Conn) AddrsIn(nsid, index, family int) ([]netip.Addr, error) {
	// Request a dump. Querying a single address does not work across namespaces, because the kernel sends the reply to
	// the queried namespace instead of ours. Enable strict checking for the dump, because the kernel otherwise ignores
	// the interface and namespace filters.
	strict := func(on int) error {
		return unix.SetsockoptInt(c.raw.Socket.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, on)
	}
	if err := strict(1); err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	msg := nl.NewIfAddrmsg(family)
	msg.Index = uint32(index)
	found, err := dump(c, func(b []byte) (netip.Addr, bool) {
		addr := IP(attr(b, msg.Len(), unix.IFA_ADDRESS))
		return addr, addr.IsValid()
	}, unix.RTM_GETADDR, msg, nl.NewRtAttr(unix.IFA_TARGET_NETNSID, nl.Uint32Attr(uint32(nsid))))
	if err = errors.Join(err, strict(0)); err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return found, nil
}

// SetNeighbour returns a message that adds a permanent neighbour entry, replacing any existing entry for the address.
func SetNeighbour(index int, a netip.Addr, mac net.HardwareAddr, protocol uint8) Message {
	return Message{"set neighbour", single(a), unix.RTM_NEWNEIGH, unix.NLM_F_CREATE | unix.NLM_F_REPLACE, []nl.NetlinkRequestData{
		&netlink.Ndmsg{Family: family(a), Index: uint32(index), State: unix.NUD_PERMANENT},
		nl.NewRtAttr(unix.NDA_DST, a.AsSlice()), nl.NewRtAttr(unix.NDA_LLADDR, mac), nl.NewRtAttr(ndaProtocol, nl.Uint8Attr(protocol)),
	}, nil}
}

// DeleteNeighbour returns a message that deletes a neighbour entry.
func DeleteNeighbour(index int, a netip.Addr) Message {
	return Message{"delete neighbour", single(a), unix.RTM_DELNEIGH, 0, []nl.NetlinkRequestData{
		&netlink.Ndmsg{Family: family(a), Index: uint32(index)}, nl.NewRtAttr(unix.NDA_DST, a.AsSlice()),
	}, absent}
}

// Replace returns a message that adds a unicast route, replacing any route with the same destination and metric. It
// uses the fields Dst, Metric, Protocol, Via, Index, Src and Table.
func (r TableRoute) Replace() Message {
	return Message{"add route", r.Dst, unix.RTM_NEWROUTE, unix.NLM_F_CREATE | unix.NLM_F_REPLACE, r.data(), nil}
}

// Delete returns a message that deletes the route.
func (r TableRoute) Delete() Message {
	return Message{"delete route", r.Dst, unix.RTM_DELROUTE, 0, r.data(), absent}
}

func (r TableRoute) data() []nl.NetlinkRequestData {
	data := []nl.NetlinkRequestData{
		&nl.RtMsg{RtMsg: unix.RtMsg{Family: family(r.Dst.Addr()), Dst_len: uint8(r.Dst.Bits()), Protocol: r.Protocol, Type: unix.RTN_UNICAST}},
		nl.NewRtAttr(unix.RTA_DST, r.Dst.Addr().AsSlice()), nl.NewRtAttr(unix.RTA_TABLE, nl.Uint32Attr(r.Table)),
		nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(r.Index))), nl.NewRtAttr(unix.RTA_PRIORITY, nl.Uint32Attr(r.Metric)),
	}
	if r.Via.IsValid() {
		data = append(data, nl.NewRtAttr(unix.RTA_GATEWAY, r.Via.AsSlice()))
	}
	if r.Src.IsValid() {
		data = append(data, nl.NewRtAttr(unix.RTA_PREFSRC, r.Src.AsSlice()))
	}
	return data
}
