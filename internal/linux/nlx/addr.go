package nlx

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ifaProto is IFA_PROTO of linux/if_addr.h.
const ifaProto = 11

// IP converts a net.IP to a netip.Addr. It returns the zero Addr for nil.
func IP(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

// Prefix converts a net.IPNet to a netip.Prefix. It returns the zero Prefix for nil.
func Prefix(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(IP(n.IP), bits)
}

// IPNet converts a netip.Prefix to a net.IPNet, keeping the host bits.
func IPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// family returns unix.AF_INET or unix.AF_INET6.
func family(a netip.Addr) uint8 {
	if a.Is6() {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

// Addr is an address of an interface.
type Addr struct {
	Index int
	// Prefix is the address with its prefix length. A point-to-point address has the peer's prefix length.
	Prefix netip.Prefix
}

// Addrs returns the IPv4 addresses of all interfaces.
func (c *Conn) Addrs() ([]Addr, error) { return c.FamilyAddrs(unix.AF_INET) }

// FamilyAddrs returns the addresses of one family on all interfaces. unix.AF_UNSPEC selects all families.
func (c *Conn) FamilyAddrs(family int) ([]Addr, error) {
	list, err := Dump(func() ([]netlink.Addr, error) { return c.AddrList(nil, family) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var addrs []Addr
	for _, a := range list {
		p := Prefix(a.IPNet)
		if a.Peer != nil {
			p = netip.PrefixFrom(p.Addr(), Prefix(a.Peer).Bits())
		}
		addrs = append(addrs, Addr{a.LinkIndex, p})
	}
	return addrs, nil
}

// AddrAddMarked adds a /32 address with link scope, so that the kernel never picks it as a source. On Linux 5.18 and
// later, the address is tagged with protocol. It returns unix.EEXIST if the address exists.
func (c *Conn) AddrAddMarked(index int, a netip.Addr, protocol uint8) error {
	msg := nl.NewIfAddrmsg(unix.AF_INET)
	msg.Index, msg.Prefixlen, msg.Scope = uint32(index), uint8(a.BitLen()), unix.RT_SCOPE_LINK
	return c.change(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_EXCL, msg,
		nl.NewRtAttr(unix.IFA_LOCAL, a.AsSlice()), nl.NewRtAttr(ifaProto, nl.Uint8Attr(protocol)))
}

// AddrMark returns the protocol with which AddrAddMarked tagged an address, or 0 if the kernel recorded none. It
// returns unix.EADDRNOTAVAIL if the address does not exist.
func (c *Conn) AddrMark(index int, a netip.Addr) (uint8, error) {
	marks, err := dump(c, func(b []byte) (uint8, bool) {
		msg := nl.DeserializeIfAddrmsg(b)
		found := int(msg.Index) == index && int(msg.Prefixlen) == a.BitLen() && IP(attr(b, msg.Len(), unix.IFA_LOCAL)) == a
		return uint8(number(attr(b, msg.Len(), ifaProto))), found
	}, unix.RTM_GETADDR, nl.NewIfAddrmsg(unix.AF_INET))
	if err != nil {
		return 0, fmt.Errorf("list addresses: %w", err)
	}
	if len(marks) == 0 {
		return 0, unix.EADDRNOTAVAIL
	}
	return marks[0], nil
}

// AddrAddWithMetric adds an IPv4 address and sets the metric of its connected route. It returns unix.EEXIST if the
// address exists.
func (c *Conn) AddrAddWithMetric(index int, p netip.Prefix, metric uint32) error {
	msg := nl.NewIfAddrmsg(unix.AF_INET)
	msg.Index, msg.Prefixlen = uint32(index), uint8(p.Bits())
	broadcast := p.Addr().AsSlice()
	for i, mask := range IPNet(p).Mask {
		broadcast[i] |= ^mask
	}
	return c.change(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_EXCL, msg, nl.NewRtAttr(unix.IFA_LOCAL, p.Addr().AsSlice()),
		nl.NewRtAttr(unix.IFA_BROADCAST, broadcast), nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(metric)))
}
