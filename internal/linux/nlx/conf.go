package nlx

import (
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
	ConfAcceptLocal       = 23
	ConfSrcValidMark      = 24
	ConfRouteLocalnet     = 26

	confMax = ConfRouteLocalnet
)

// Constants of linux/netconf.h.
const (
	netconfIfindex    = 1
	netconfForwarding = 2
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

// Has reports whether c matches all of the given settings.
func (c IPv4Conf) Has(settings []Setting) bool {
	for _, s := range settings {
		if c[s.Number] != s.Value {
			return false
		}
	}
	return true
}

// parse decodes IFLA_INET_CONF, an array whose first element is sysctl number 1.
func (c *IPv4Conf) parse(b []byte) {
	for i := 1; i <= confMax && len(b) >= 4; i++ {
		c[i], b = int32(number(b[:4])), b[4:]
	}
}

// Positions in IFLA_INET6_CONF (DEVCONF_… of linux/ipv6.h).
const (
	conf6Forwarding      = 0
	conf6Disable         = 26
	conf6ForceForwarding = 59 // Linux 6.17
)

// IPv6Conf holds sysctls net.ipv6.conf.IFACE.*. It is zero for an interface without IPv6.
type IPv6Conf struct {
	Forwarding                int32
	Disabled, ForceForwarding bool
}

// parse decodes IFLA_INET6_CONF.
func (c *IPv6Conf) parse(b []byte) {
	at := func(i int) int32 {
		if len(b) < 4*(i+1) {
			return 0
		}
		return int32(number(b[4*i:][:4]))
	}
	*c = IPv6Conf{Forwarding: at(conf6Forwarding), Disabled: at(conf6Disable) != 0, ForceForwarding: at(conf6ForceForwarding) != 0}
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

// ParseNetconf decodes an RTM_NEWNETCONF notification. It returns the interface index or NetconfAll, and whether the
// notification includes the forwarding setting.
func ParseNetconf(b []byte) (index int, forwarding bool) {
	return int(int32(number(attr(b, netconfHeader, netconfIfindex)))), attr(b, netconfHeader, netconfForwarding) != nil
}
