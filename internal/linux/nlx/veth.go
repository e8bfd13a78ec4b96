package nlx

import (
	"net"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// VethEnd describes one end of a new veth pair.
type VethEnd struct {
	Name  string
	MAC   net.HardwareAddr
	MTU   int
	Group uint32
}

// VethAddAt creates a veth pair whose own end has the given interface index in c's namespace. The peer is created in the
// namespace peerNS, a file descriptor, where the kernel chooses its index. Each end has one queue.
//
// The error is unix.EEXIST or unix.EBUSY if a name or the index is taken.
func (c *Conn) VethAddAt(index int, own, peer VethEnd, peerNS int) error {
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("veth"))
	peerInfo := info.AddRtAttr(nl.IFLA_INFO_DATA, nil).AddRtAttr(nl.VETH_INFO_PEER, nil)
	nl.NewIfInfomsgChild(peerInfo, unix.AF_UNSPEC)
	peerInfo.AddRtAttr(unix.IFLA_NET_NS_FD, nl.Uint32Attr(uint32(peerNS)))
	for _, attr := range peer.attrs() {
		peerInfo.AddChild(attr)
	}
	request := append([]nl.NetlinkRequestData{ifInfo(index), info}, own.attrs()...)
	return c.change(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL, request...)
}

func (e VethEnd) attrs() []nl.NetlinkRequestData {
	return []nl.NetlinkRequestData{
		nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(e.Name)),
		nl.NewRtAttr(unix.IFLA_ADDRESS, e.MAC),
		nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(e.MTU))),
		nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(e.Group)),
		nl.NewRtAttr(unix.IFLA_NUM_TX_QUEUES, nl.Uint32Attr(1)),
		nl.NewRtAttr(unix.IFLA_NUM_RX_QUEUES, nl.Uint32Attr(1)),
	}
}
