package nlx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Constants of linux/netfilter/nfnetlink_conntrack.h.
const (
	ctDelete          = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2
	ctaID             = 12
	ctaZone           = 18
	ctaFilter         = 25
	ctaFilterOrig     = 1
	ctaFilterReply    = 2
	ctaFilterBySource = 1 << 0
	ctaFilterProtocol = 1 << 3
	ctaFilterByPort   = 1 << 5 // that the connection was begun to
)

// deleteBatch bounds the messages of one datagram.
const deleteBatch = 256

// fewPorts are looked for one by one: a look costs the kernel a tenth of a list of all.
const fewPorts = 4

// DeleteFlows has the kernel forget the tracked IPv4 connections that any of the
// addresses has begun or answered, whatever they were translated to, and returns how many
// there were. None is no error, nor is a kernel that tracks nothing. c is of
// NETLINK_NETFILTER.
func (c *Conn) DeleteFlows(addrs []netip.Addr) (int, error) {
	wanted := make(map[netip.Addr]bool, len(addrs))
	for _, a := range addrs {
		wanted[a] = true
	}
	match := func(b []byte) bool { return flowHas(b, wanted) }
	// The kernel takes one condition at a time, and lists everything, whatever is asked
	// for, before Linux 5.8. Two looks through its table cost half of a list of all, so
	// that for several addresses the list is cheaper.
	lists := []*Message{listFlows()}
	if len(addrs) == 1 {
		lists = []*Message{flowsFrom(addrs[0], ctaTupleOrig), flowsFrom(addrs[0], ctaTupleReply)}
	}
	return c.forget(lists, match)
}

// DeleteFlowsIf is DeleteFlows for the connections that match picks.
func (c *Conn) DeleteFlowsIf(match func(Flow) bool) (int, error) {
	return c.forget([]*Message{listFlows()}, func(b []byte) bool {
		f, ok := parseFlow(b)
		return ok && match(f)
	})
}

// DeleteFlowsTo is DeleteFlowsIf for connections that were begun to one of some ports. The kernel
// picks them, where these are few.
func (c *Conn) DeleteFlowsTo(protocol uint8, ports []uint16, match func(Flow) bool) (int, error) {
	var lists []*Message
	wanted := map[uint16]bool{}
	for _, port := range ports {
		lists = append(lists, flowsTo(protocol, port))
		wanted[port] = true
	}
	if len(ports) > fewPorts {
		lists = []*Message{listFlows()}
	}
	return c.forget(lists, func(b []byte) bool {
		f, ok := parseFlow(b)
		return ok && f.Protocol == protocol && wanted[f.Dst.Port()] && match(f)
	})
}

// forget deletes what match picks of each list.
func (c *Conn) forget(lists []*Message, match func([]byte) bool) (total int, err error) {
	for _, m := range lists {
		found, err := c.DumpIf(m, match)
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) {
			return total, nil // no connection tracking in this kernel
		}
		if err != nil {
			return total, fmt.Errorf("list tracked connections: %w", err)
		}
		n, err := c.deleteFlows(found)
		total += n
		if err != nil {
			return total, fmt.Errorf("delete tracked connections: %w", err)
		}
	}
	return total, nil
}

func listFlows() *Message { return NewMessage(ctGet, 0).Raw([]byte{unix.AF_INET, 0, 0, 0}) }

// flowsFrom lists the connections in which an address sends the packets of a direction.
func flowsFrom(a netip.Addr, direction uint16) *Message {
	m := listFlows()
	m.Nest(unix.NLA_F_NESTED|direction, func() {
		m.Nest(unix.NLA_F_NESTED|ctaTupleIP, func() { m.Bytes(ctaIPv4Src, a.AsSlice()) })
	})
	flags := map[uint16]uint32{direction: ctaFilterBySource}
	return m.Nest(unix.NLA_F_NESTED|ctaFilter, func() {
		m.Uint32(ctaFilterOrig, flags[ctaTupleOrig]).Uint32(ctaFilterReply, flags[ctaTupleReply])
	})
}

// flowsTo lists the connections that were begun to a port.
func flowsTo(protocol uint8, port uint16) *Message {
	m := listFlows()
	m.Nest(unix.NLA_F_NESTED|ctaTupleOrig, func() {
		m.Nest(unix.NLA_F_NESTED|ctaTupleProto, func() {
			m.Uint8(ctaProtoNum, protocol).Bytes(ctaProtoDst, binary.BigEndian.AppendUint16(nil, port))
		})
	})
	return m.Nest(unix.NLA_F_NESTED|ctaFilter, func() {
		m.Uint32(ctaFilterOrig, ctaFilterProtocol|ctaFilterByPort).Uint32(ctaFilterReply, 0)
	})
}

// flowHas reports whether one of the addresses sends in a listed connection. It allocates
// nothing: a table can have millions.
func flowHas(b []byte, wanted map[netip.Addr]bool) (has bool) {
	attrs(b[min(len(b), nfgenmsgLength):], func(typ uint16, v []byte) {
		if typ != ctaTupleOrig && typ != ctaTupleReply {
			return
		}
		attrs(v, func(typ uint16, v []byte) {
			if typ != ctaTupleIP {
				return
			}
			attrs(v, func(typ uint16, v []byte) {
				a, ok := addr4(v)
				has = has || ok && typ == ctaIPv4Src && wanted[a]
			})
		})
	})
	return has
}

// deleteFlows deletes listed connections. One that has ended meanwhile is no error.
func (c *Conn) deleteFlows(found [][]byte) (n int, err error) {
	for len(found) > 0 {
		part := found[:min(deleteBatch, len(found))]
		found = found[len(part):]
		var msgs []*Message
		for _, b := range part {
			m := NewMessage(ctDelete, 0).Raw([]byte{unix.AF_INET, 0, 0, 0})
			attrs(b[nfgenmsgLength:], func(typ uint16, v []byte) {
				switch typ {
				case ctaTupleOrig:
					m.Bytes(unix.NLA_F_NESTED|typ, v)
				case ctaID, ctaZone:
					m.Bytes(typ, v)
				}
			})
			msgs = append(msgs, m)
		}
		replies, err := c.Do(msgs...)
		if err != nil {
			return n, err
		}
		for _, r := range replies {
			if r.Err == nil {
				n++
			} else if !errors.Is(r.Err, unix.ENOENT) {
				return n, r.Err
			}
		}
	}
	return n, nil
}
