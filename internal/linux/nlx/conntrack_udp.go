package nlx

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Constants of linux/netfilter/nfnetlink_conntrack.h.
const (
	ctNew = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_NEW

	ctaNATSrc     = 6
	ctaNATMinIP   = 1
	ctaNATProto   = 3
	ctaNATMinPort = 1
)

// firstPacketTimeout is the lifetime in seconds of a new conntrack entry. Once a packet arrives, the kernel's normal
// timeout applies.
const firstPacketTimeout = 30

// DeleteUDPFlow deletes the conntrack entry of an IPv4 UDP flow. A missing entry is no error.
func (c *Conn) DeleteUDPFlow(src, dst netip.AddrPort) error {
	err := c.change(ctDelete, 0, conntrackMsg(unix.AF_INET), udpTuple(nl.CTA_TUPLE_ORIG, src, dst))
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete tracked connection from %s to %s: %w", src, dst, err)
	}
	return nil
}

// TranslateUDPFlow creates a conntrack entry that translates the source port of an IPv4 UDP flow. The translation works
// only while the namespace has a NAT chain, and expires when the flow is idle. The error wraps unix.EEXIST if the flow
// already has an entry.
func (c *Conn) TranslateUDPFlow(src, dst netip.AddrPort, port uint16) error {
	err := c.change(ctNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL, conntrackMsg(unix.AF_INET),
		udpTuple(nl.CTA_TUPLE_ORIG, src, dst), udpTuple(nl.CTA_TUPLE_REPLY, dst, src),
		nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(firstPacketTimeout)),
		nested(unix.NLA_F_NESTED|ctaNATSrc, nl.NewRtAttr(ctaNATMinIP, src.Addr().AsSlice()),
			nested(unix.NLA_F_NESTED|ctaNATProto, nl.NewRtAttr(ctaNATMinPort, nl.BEUint16Attr(port)))))
	if err != nil {
		return fmt.Errorf("translate the source port of %s to %s: %w", src, dst, err)
	}
	return nil
}

func udpTuple(direction int, src, dst netip.AddrPort) *nl.RtAttr {
	return nested(unix.NLA_F_NESTED|direction,
		nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nl.NewRtAttr(nl.CTA_IP_V4_SRC, src.Addr().AsSlice()), nl.NewRtAttr(nl.CTA_IP_V4_DST, dst.Addr().AsSlice())),
		nested(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nl.NewRtAttr(nl.CTA_PROTO_NUM, nl.Uint8Attr(unix.IPPROTO_UDP)),
			nl.NewRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(src.Port())), nl.NewRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(dst.Port()))))
}
