package nlx

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ndaProtocol is NDA_PROTOCOL of linux/neighbour.h.
const ndaProtocol = 12

// Neighbours returns the neighbours of all interfaces for unix.AF_INET or unix.AF_INET6, and the
// forwarding databases of all bridges for unix.AF_BRIDGE.
func (c *Conn) Neighbours(family int) ([]netlink.Neigh, error) {
	list, err := Dump(func() ([]netlink.Neigh, error) { return c.NeighList(0, family) })
	if err != nil {
		return nil, fmt.Errorf("list neighbours: %w", err)
	}
	return list, nil
}

// NeighGet looks up a single neighbour entry. The error wraps unix.ENOENT if there is none.
func (c *Conn) NeighGet(index int, a netip.Addr) (*netlink.Neigh, error) {
	b, err := c.get(unix.RTM_GETNEIGH, &netlink.Ndmsg{Family: family(a), Index: uint32(index)}, nl.NewRtAttr(unix.NDA_DST, a.AsSlice()))
	if err != nil {
		return nil, fmt.Errorf("get neighbour %s: %w", a, err)
	}
	return netlink.NeighDeserialize(b)
}

// NeighSetMarked adds or replaces a permanent neighbour entry, and tags it with protocol.
func (c *Conn) NeighSetMarked(index int, a netip.Addr, mac net.HardwareAddr, protocol uint8) error {
	return c.change(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_REPLACE,
		&netlink.Ndmsg{Family: family(a), Index: uint32(index), State: unix.NUD_PERMANENT},
		nl.NewRtAttr(unix.NDA_DST, a.AsSlice()), nl.NewRtAttr(unix.NDA_LLADDR, mac), nl.NewRtAttr(ndaProtocol, nl.Uint8Attr(protocol)))
}

// MarkedNeigh is a neighbour entry together with the protocol that created it. Protocol is 0 if the creator is unknown.
type MarkedNeigh struct {
	netlink.Neigh
	Protocol uint8
}

// MarkedNeighbours returns all IPv4 neighbour entries, each with its mark. The mark is the NDA_PROTOCOL attribute, a
// number that identifies the entry's creator; see NeighSetMarked.
func (c *Conn) MarkedNeighbours() ([]MarkedNeigh, error) {
	list, err := dump(c, func(b []byte) (MarkedNeigh, bool) {
		n, err := netlink.NeighDeserialize(b)
		if err != nil {
			return MarkedNeigh{}, false
		}
		return MarkedNeigh{*n, uint8(number(attr(b, unix.SizeofNdMsg, ndaProtocol)))}, true
	}, unix.RTM_GETNEIGH, &netlink.Ndmsg{Family: unix.AF_INET})
	if err != nil {
		return nil, fmt.Errorf("list neighbours: %w", err)
	}
	return list, nil
}
