package nlx

import (
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Numbers of the sysctls net.ipv4.conf.IFACE.* (IPV4_DEVCONF_… of linux/ip.h).
const (
	ConfForwarding        = 1
	ConfProxyARP          = 3
	ConfAcceptRedirects   = 4
	ConfSendRedirects     = 6
	ConfRPFilter          = 8
	ConfAcceptSourceRoute = 9
	ConfRouteLocalnet     = 26

	confMax = ConfRouteLocalnet
)

// Constants of linux/netconf.h.
const (
	netconfIfindex    = 1
	netconfForwarding = 2
	netconfRPFilter   = 3
	netconfHeader     = 4 // struct netconfmsg, padded

	// NetconfAll is the index that stands for conf/all.
	NetconfAll = -1
)

// IPv4Conf holds an interface's sysctls by their number.
type IPv4Conf [confMax + 1]int32

// Setting is one sysctl of an interface.
type Setting struct {
	Number uint16
	Value  int32
}

// Has reports whether all settings have their value.
func (c IPv4Conf) Has(settings []Setting) bool {
	for _, s := range settings {
		if c[s.Number] != s.Value {
			return false
		}
	}
	return true
}

// parse decodes IFLA_INET_CONF, an array that starts with number 1.
func (c *IPv4Conf) parse(b []byte) {
	for i := 1; i <= confMax && len(b) >= 4; i++ {
		c[i], b = int32(number(b[:4])), b[4:]
	}
}

// LinkSetIPv4Conf changes sysctls of an interface. Unlike /proc/sys, it needs no thread in
// the interface's namespace.
func (c *Conn) LinkSetIPv4Conf(index int, settings ...Setting) error {
	conf := nested(unix.IFLA_INET_CONF)
	for _, s := range settings {
		conf.AddRtAttr(int(s.Number), nl.Uint32Attr(uint32(s.Value)))
	}
	return c.change(unix.RTM_SETLINK, 0, ifInfo(index), nested(unix.IFLA_AF_SPEC, nested(unix.AF_INET, conf)))
}

// Netconf is an RTM_NEWNETCONF message. A notification carries only what has changed.
type Netconf struct {
	Index                     int // or NetconfAll
	Forwarding, HasForwarding bool
	RPFilter                  int
}

// ParseNetconf decodes the payload of an RTM_NEWNETCONF message.
func ParseNetconf(b []byte) (n Netconf) {
	for typ, v := range attrs(b, netconfHeader) {
		switch typ {
		case netconfIfindex:
			n.Index = int(int32(number(v)))
		case netconfForwarding:
			n.Forwarding, n.HasForwarding = number(v) != 0, true
		case netconfRPFilter:
			n.RPFilter = int(number(v))
		}
	}
	return n
}

// netconfMsg is a struct netconfmsg for IPv4, which has the layout of struct rtgenmsg.
func netconfMsg() *nl.RtGenMsg { return &nl.RtGenMsg{RtGenmsg: unix.RtGenmsg{Family: unix.AF_INET}} }

// ReversePathFilter returns the rp_filter in force on an interface (0 off, 1 strict,
// 2 loose): the larger of its own and that of conf/all.
func (c *Conn) ReversePathFilter(index int) (value int, err error) {
	for _, i := range []int{NetconfAll, index} {
		b, err := c.get(unix.RTM_GETNETCONF, netconfMsg(), nl.NewRtAttr(netconfIfindex, nl.Uint32Attr(uint32(i))))
		if err != nil {
			return 0, fmt.Errorf("read rp_filter of link %d: %w", index, err)
		}
		value = max(value, ParseNetconf(b).RPFilter)
	}
	return value, nil
}

// ForwardingLinks returns the indexes of the interfaces that forward IPv4.
func (c *Conn) ForwardingLinks() ([]int, error) {
	indexes, err := dump(c, func(b []byte) (int, bool) {
		n := ParseNetconf(b)
		return n.Index, n.Index > 0 && n.Forwarding
	}, unix.RTM_GETNETCONF, netconfMsg())
	if err != nil {
		return nil, fmt.Errorf("list forwarding links: %w", err)
	}
	return indexes, nil
}
