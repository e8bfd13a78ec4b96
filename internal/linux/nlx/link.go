package nlx

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// NoNSID is the value of Link.NetNsID if the link's peer is in the same namespace, or if the peer's namespace has no
// ID.
const NoNSID = -1

// Link describes a network interface, including attributes that the netlink library omits. For a veth, ParentIndex is
// the peer's index in the namespace NetNsID.
type Link struct {
	netlink.LinkAttrs
	Kind string // as netlink.Link.Type: "veth", "bridge", "tuntap", "device" for hardware, …
	// CarrierDowns counts how often the link has lost its carrier.
	CarrierDowns uint32
	IPv4         IPv4Conf
	IPv6         IPv6Conf
	Port         BridgePort // if MasterIndex is a bridge
	// Forwarding is true if the bridge port's spanning tree state lets frames pass. Isolated is true if the port cannot
	// reach other isolated ports.
	Forwarding, Isolated bool
}

// Up reports whether the link is administratively up.
func (l Link) Up() bool { return l.Flags&net.FlagUp != 0 }

// Running reports whether the kernel has marked the link as operational, which requires it to be up and have a carrier.
func (l Link) Running() bool { return l.Flags&net.FlagRunning != 0 }

// ByIndex wraps an interface index in a netlink.Link, for use with the netlink library.
func ByIndex(index int) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: index}}
}

// ParseLink decodes the payload of an RTM_NEWLINK or RTM_DELLINK message.
func ParseLink(b []byte) (Link, error) {
	typed, err := netlink.LinkDeserialize(nil, b)
	if err != nil {
		return Link{}, fmt.Errorf("decode link: %w", err)
	}
	l := Link{LinkAttrs: *typed.Attrs(), Kind: typed.Type()}
	l.NetNsID = int(int32(l.NetNsID))             // the library reads it as unsigned
	l.HardwareAddr = slices.Clone(l.HardwareAddr) // Copy, so that the receive buffer can be freed.
	for typ, v := range attrs(b, unix.SizeofIfInfomsg) {
		switch typ {
		case unix.IFLA_CARRIER_DOWN_COUNT:
			l.CarrierDowns = number(v)
		case unix.IFLA_AF_SPEC:
			l.IPv4.parse(attr(v, 0, unix.AF_INET, unix.IFLA_INET_CONF))
			l.IPv6.parse(attr(v, 0, unix.AF_INET6, unix.IFLA_INET6_CONF))
		case unix.IFLA_LINKINFO:
			l.parsePort(attr(v, 0, unix.IFLA_INFO_SLAVE_DATA))
		case unix.IFLA_PROTINFO:
			if nl.DeserializeIfInfomsg(b).Family == unix.AF_BRIDGE {
				l.parsePort(v)
			}
		}
	}
	return l, nil
}

// LinkByIndex returns the link with the given index. The error wraps unix.ENODEV if the link does not exist. Since
// Linux 6.8, the request also makes the kernel process any pending carrier change.
func (c *Conn) LinkByIndex(index int) (Link, error) {
	return c.getLink(index, ifInfo(index))
}

// LinkByName is like LinkByIndex, but looks the link up by name.
func (c *Conn) LinkByName(name string) (Link, error) {
	return c.getLink(name, ifInfo(0), nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(name)))
}

// LinkIn is like LinkByIndex, but looks in another namespace. nsid is that namespace's ID as seen from c's namespace.
func (c *Conn) LinkIn(nsid, index int) (Link, error) {
	return c.getLink(index, ifInfo(index), nl.NewRtAttr(unix.IFLA_TARGET_NETNSID, nl.Uint32Attr(uint32(nsid))))
}

func (c *Conn) getLink(subject any, data ...nl.NetlinkRequestData) (Link, error) {
	b, err := c.get(unix.RTM_GETLINK, data...)
	if err != nil {
		return Link{}, fmt.Errorf("get link %v: %w", subject, err)
	}
	return ParseLink(b)
}

// LinkList returns all links. It never returns a partial list.
func (c *Conn) LinkList() ([]Link, error) {
	var undecoded error
	links, err := dump(c, func(b []byte) (Link, bool) {
		l, err := ParseLink(b)
		if err != nil {
			undecoded = err
		}
		return l, true
	}, unix.RTM_GETLINK, ifInfo(0))
	if err = cmp.Or(err, undecoded); err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return links, nil
}

// LinkDelGroup deletes all links in a group, and returns unix.ENODEV if the group is empty. It is faster than deleting
// each link, because the kernel waits for only one RCU grace period.
func (c *Conn) LinkDelGroup(group uint32) error {
	return c.change(unix.RTM_DELLINK, 0, ifInfo(0), nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group)))
}

func ifInfo(index int) *nl.IfInfomsg {
	msg := nl.NewIfInfomsg(unix.AF_UNSPEC)
	msg.Index = int32(index)
	return msg
}
