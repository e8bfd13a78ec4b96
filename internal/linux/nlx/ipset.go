package nlx

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// IPSetContains reports whether an ipset matches an IPv4 address. The connection's protocol must be
// unix.NETLINK_NETFILTER. It replaces the library's IpsetTest, which panics on an error that is not an errno.
func (c *Conn) IPSetContains(set string, addr netip.Addr) (bool, error) {
	data := nl.NewRtAttr(nl.IPSET_ATTR_DATA|unix.NLA_F_NESTED, nil)
	ip := data.AddRtAttr(nl.IPSET_ATTR_IP|unix.NLA_F_NESTED, nil)
	ip.AddRtAttr(nl.IPSET_ATTR_IPADDR_IPV4|unix.NLA_F_NET_BYTEORDER, addr.AsSlice())
	err := c.change(unix.NFNL_SUBSYS_IPSET<<8|nl.IPSET_CMD_TEST, 0,
		&nl.Nfgenmsg{NfgenFamily: unix.AF_INET, Version: nl.NFNETLINK_V0},
		nl.NewRtAttr(nl.IPSET_ATTR_PROTOCOL, nl.Uint8Attr(nl.IPSET_PROTOCOL)),
		nl.NewRtAttr(nl.IPSET_ATTR_SETNAME, nl.ZeroTerminated(set)),
		data)
	if errors.Is(err, unix.Errno(nl.IPSET_ERR_EXIST)) { // For a test, this code means that the element is absent.
		return false, nil
	}
	return err == nil, err
}
