package nlx

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"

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

// AddrAddIPv6 adds the address. It returns unix.EEXIST if the address exists, and unix.EACCES if IPv6 is disabled. The
// address becomes usable a moment later, when LookupRoute reports it as local.
func (c *Conn) AddrAddIPv6(a MarkedAddr) error {
	msg := nl.NewIfAddrmsg(unix.AF_INET6)
	msg.Index, msg.Prefixlen = uint32(a.Index), uint8(a.Addr.BitLen())
	data := []nl.NetlinkRequestData{
		msg,
		nl.NewRtAttr(unix.IFA_LOCAL, a.Addr.AsSlice()),
		nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)),
		nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(a.Mark)),
	}
	if a.Deprecated {
		lifetimes := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Valid: math.MaxUint32}}
		data = append(data, nl.NewRtAttr(unix.IFA_CACHEINFO, lifetimes.Serialize()))
	}
	return c.change(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_EXCL, data...)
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
