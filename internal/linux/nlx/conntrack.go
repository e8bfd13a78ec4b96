package nlx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/cpu"
	"golang.org/x/sys/unix"
)

// This file replaces the netlink library's conntrack calls. Those omit a flow's status, cannot filter in the kernel,
// and load the whole table, which can take gigabytes on a busy router. The methods here need a unix.NETLINK_NETFILTER
// connection.

// maxFilters is the largest number of filtered dumps that replace one dump of the whole conntrack table. The kernel accepts
// one filter per dump, and a filtered dump costs about a tenth of a full dump.
const maxFilters = 4

// Constants of linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_common.h.
const (
	ctGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
	ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_DELETE

	ctaFilter        = 25
	ctaFilterOrig    = 1
	ctaFilterReply   = 2
	ctaFilterSrc     = 1 << 0
	ctaFilterDst     = 1 << 1
	ctaFilterProto   = 1 << 3
	ctaFilterDstPort = 1 << 5
	ipsSeenReply     = 1 << 1
)

// Flow is a tracked connection.
type Flow struct {
	Src, Dst netip.AddrPort // of the original direction
	// ReplySrc is Dst after DNAT; ReplyDst is Src's address after SNAT.
	ReplySrc netip.AddrPort
	ReplyDst netip.Addr
	Replied  bool
	Protocol uint8
	TCPState uint8 // nl.TCP_CONNTRACK_…; 0 for other protocols
	labels   [2]uint64
}

// HasLabel reports whether the connection has a conntrack label, from 0 to 127.
func (f Flow) HasLabel(label int) bool { return f.labels[label/64]&(1<<(label%64)) != 0 }

// IncludeIPv6 makes the conntrack methods cover IPv6 as well as IPv4. It does not affect DeleteFlows, which always uses
// the families of its arguments.
func (c *Conn) IncludeIPv6() { c.ipv6Flows = true }

// allFlows returns a filter that selects all IPv4 connections. If IncludeIPv6 has been called, the filter selects all
// IPv6 connections too.
func (c *Conn) allFlows() flowFilter {
	if c.ipv6Flows {
		return flowFilter{family: unix.AF_UNSPEC}
	}
	return flowFilter{family: unix.AF_INET}
}

// Flows returns the tracked connections.
func (c *Conn) Flows() ([]Flow, error) {
	flows, err := dump(c, parseFlow, ctGet, c.allFlows().request()...)
	if err != nil {
		return nil, fmt.Errorf("list tracked connections: %w", err)
	}
	return flows, nil
}

// DeleteFlows deletes the conntrack entries that have, in either direction, one of sources as their source or one of
// destinations as their destination. It keeps an entry if confirm returns false for that address when the entry is read.
// It returns how many entries it deleted, and succeeds on a kernel without connection tracking.
func (c *Conn) DeleteFlows(sources, destinations []netip.Addr, confirm func(netip.Addr) bool) (int, error) {
	all := slices.Concat(sources, destinations)
	if len(all) == 0 {
		return 0, nil
	}
	filters := slices.Concat(addrFilters(sources, nl.CTA_IP_V4_SRC, ctaFilterSrc), addrFilters(destinations, nl.CTA_IP_V4_DST, ctaFilterDst))
	if len(filters) > maxFilters {
		filters = []flowFilter{{family: unix.AF_INET}}
	}
	if slices.ContainsFunc(all, netip.Addr.Is6) { // Many kernels invert a filter's comparison of IPv6 addresses.
		filters = append(filters, flowFilter{family: unix.AF_INET6})
	}
	in := func(addrs []netip.Addr) func(netip.Addr) bool {
		sorted := slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare)
		return func(a netip.Addr) bool {
			_, found := slices.BinarySearchFunc(sorted, a, netip.Addr.Compare)
			return found && confirm(a)
		}
	}
	isSource, isDestination := in(sources), in(destinations)
	return c.deleteFlows(filters, func(f Flow) bool {
		hasSource := isSource(f.Src.Addr()) || isSource(f.ReplySrc.Addr())
		hasDestination := isDestination(f.Dst.Addr()) || isDestination(f.ReplyDst)
		return hasSource || hasDestination
	})
}

// addrFilters returns a filter for each IPv4 address and direction. attribute and field select the source or the destination.
func addrFilters(addrs []netip.Addr, attribute int, field uint32) (filters []flowFilter) {
	for _, a := range addrs {
		if a.Is4() {
			tuple := nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nl.NewRtAttr(attribute, a.AsSlice()))
			filters = append(filters, flowFilter{unix.AF_INET, nl.CTA_TUPLE_ORIG, field, tuple}, flowFilter{unix.AF_INET, nl.CTA_TUPLE_REPLY, field, tuple})
		}
	}
	return filters
}

// DeleteFlowsIf deletes the conntrack entries for which match returns true, and returns how many it deleted.
func (c *Conn) DeleteFlowsIf(match func(Flow) bool) (int, error) { return c.deleteFlows(nil, match) }

// DeleteFlowsTo is like DeleteFlowsIf, but considers only connections to the given ports.
func (c *Conn) DeleteFlowsTo(protocol uint8, ports []uint16, match func(Flow) bool) (int, error) {
	var filters []flowFilter
	set := make(map[uint16]bool, len(ports))
	for _, port := range ports {
		set[port] = true
		if len(ports) <= maxFilters {
			filters = append(filters, flowFilter{unix.AF_INET, nl.CTA_TUPLE_ORIG, ctaFilterProto | ctaFilterDstPort, nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO,
				nl.NewRtAttr(nl.CTA_PROTO_NUM, nl.Uint8Attr(protocol)), nl.NewRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(port)))})
		}
	}
	if c.ipv6Flows {
		for _, f := range slices.Clone(filters) {
			f.family = unix.AF_INET6
			filters = append(filters, f)
		}
	}
	return c.deleteFlows(filters, func(f Flow) bool { return f.Protocol == protocol && set[f.Dst.Port()] && match(f) })
}

// DeleteTCPFlow deletes the conntrack entry of one IPv4 TCP connection, if there is one. It does not walk the table.
func (c *Conn) DeleteTCPFlow(src, dst netip.AddrPort) error {
	tuple := nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG,
		nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP,
			nl.NewRtAttr(nl.CTA_IP_V4_SRC, src.Addr().AsSlice()),
			nl.NewRtAttr(nl.CTA_IP_V4_DST, dst.Addr().AsSlice())),
		nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO,
			nl.NewRtAttr(nl.CTA_PROTO_NUM, nl.Uint8Attr(unix.IPPROTO_TCP)),
			nl.NewRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(src.Port())),
			nl.NewRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(dst.Port()))))
	if err := c.change(ctDelete, 0, conntrackMsg(unix.AF_INET), tuple); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete tracked connection: %w", err)
	}
	return nil
}

// flowFilter restricts a conntrack dump to the connections whose original or reply tuple matches. Kernels before 5.8
// ignore the filter.
type flowFilter struct {
	family    uint8
	direction int
	fields    uint32
	tuple     *nl.RtAttr
}

func (f flowFilter) request() []nl.NetlinkRequestData {
	if f.tuple == nil {
		return []nl.NetlinkRequestData{conntrackMsg(f.family)}
	}
	fields := map[int]uint32{f.direction: f.fields}
	return []nl.NetlinkRequestData{conntrackMsg(f.family), nested(unix.NLA_F_NESTED|f.direction, f.tuple), nested(unix.NLA_F_NESTED|ctaFilter,
		nl.NewRtAttr(ctaFilterOrig, nl.Uint32Attr(fields[nl.CTA_TUPLE_ORIG])),
		nl.NewRtAttr(ctaFilterReply, nl.Uint32Attr(fields[nl.CTA_TUPLE_REPLY])))}
}

// deleteFlows runs one dump per filter, and deletes the entries for which match returns true. Without filters it dumps
// the whole table.
func (c *Conn) deleteFlows(filters []flowFilter, match func(Flow) bool) (deleted int, err error) {
	if len(filters) == 0 {
		filters = []flowFilter{c.allFlows()}
	}
	for _, filter := range filters {
		found, err := dump(c, func(b []byte) ([]byte, bool) {
			if f, ok := parseFlow(b); !ok || !match(f) {
				return nil, false
			}
			return slices.Clone(b), true
		}, ctGet, filter.request()...)
		if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) {
			return deleted, nil // no connection tracking in this kernel
		}
		if err != nil {
			return deleted, fmt.Errorf("list tracked connections: %w", err)
		}
		for _, b := range found {
			// The dumped entry identifies itself by its tuple, zone and id.
			req := c.request(ctDelete, unix.NLM_F_ACK, conntrackMsg(nl.DeserializeNfgenmsg(b).NfgenFamily))
			req.AddRawData(b[nl.SizeofNfgenmsg:])
			if _, err := req.Execute(c.protocol, 0); err == nil {
				deleted++
			} else if !errors.Is(err, unix.ENOENT) {
				return deleted, fmt.Errorf("delete tracked connection: %w", err)
			}
		}
	}
	return deleted, nil
}

func conntrackMsg(family uint8) *nl.Nfgenmsg { return &nl.Nfgenmsg{NfgenFamily: family} }

func parseFlow(b []byte) (f Flow, ok bool) {
	for typ, v := range attrs(b, nl.SizeofNfgenmsg) {
		switch typ {
		case nl.CTA_TUPLE_ORIG:
			f.Src, f.Dst, f.Protocol = parseTuple(v)
		case nl.CTA_TUPLE_REPLY:
			src, dst, _ := parseTuple(v)
			f.ReplySrc, f.ReplyDst = src, dst.Addr()
		case nl.CTA_STATUS:
			f.Replied = len(v) == 4 && binary.BigEndian.Uint32(v)&ipsSeenReply != 0
		case nl.CTA_LABELS:
			if len(v) == 16 { // The labels are a 128-bit number in host byte order, as package rules sets them.
				f.labels = [2]uint64{binary.NativeEndian.Uint64(v), binary.NativeEndian.Uint64(v[8:])}
				if cpu.IsBigEndian {
					slices.Reverse(f.labels[:])
				}
			}
		case nl.CTA_PROTOINFO:
			f.TCPState = uint8(number(attr(v, 0, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)))
		}
	}
	return f, f.Src.IsValid() && f.Dst.IsValid()
}

func parseTuple(b []byte) (src, dst netip.AddrPort, protocol uint8) {
	var srcAddr, dstAddr netip.Addr
	var srcPort, dstPort uint16
	for outer, v := range attrs(b, 0) {
		for inner, v := range attrs(v, 0) {
			switch {
			case outer == nl.CTA_TUPLE_IP && (inner == nl.CTA_IP_V4_SRC || inner == nl.CTA_IP_V6_SRC):
				srcAddr = IP(v)
			case outer == nl.CTA_TUPLE_IP && (inner == nl.CTA_IP_V4_DST || inner == nl.CTA_IP_V6_DST):
				dstAddr = IP(v)
			case outer != nl.CTA_TUPLE_PROTO:
			case inner == nl.CTA_PROTO_NUM:
				protocol = uint8(number(v))
			case inner == nl.CTA_PROTO_SRC_PORT && len(v) == 2:
				srcPort = binary.BigEndian.Uint16(v)
			case inner == nl.CTA_PROTO_DST_PORT && len(v) == 2:
				dstPort = binary.BigEndian.Uint16(v)
			}
		}
	}
	return netip.AddrPortFrom(srcAddr, srcPort), netip.AddrPortFrom(dstAddr, dstPort), protocol
}
