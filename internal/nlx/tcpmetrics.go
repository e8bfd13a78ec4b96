package nlx

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Constants of linux/tcp_metrics.h.
const (
	tcpMetricsFamily = "tcp_metrics"
	tcpMetricsGet    = 1
	tcpMetricsAddr   = 1
	tcpMetricsAge    = 3
	tcpMetricsSaddr  = 11
)

// genlHeader is a struct genlmsghdr of version 1 with a command. nl.Genlmsg, and with it
// GenlFamilyGet, reads past the end of its struct, which the race detector treats as fatal.
type genlHeader uint8

func (genlHeader) Len() int            { return unix.GENL_HDRLEN }
func (h genlHeader) Serialize() []byte { return []byte{byte(h), 1, 0, 0} }

// RecentPeer is an entry of the kernel's TCP metrics cache.
type RecentPeer struct {
	Local, Remote netip.Addr
	Age           time.Duration // since the entry's last update
}

// RecentPeers returns the IPv4 peers of TCP connections that have ended, as long as the
// kernel caches them. The connection's protocol is unix.NETLINK_GENERIC.
func (c *Conn) RecentPeers() ([]RecentPeer, error) {
	family, err := c.get(unix.GENL_ID_CTRL, genlHeader(unix.CTRL_CMD_GETFAMILY), nl.NewRtAttr(unix.CTRL_ATTR_FAMILY_NAME, nl.ZeroTerminated(tcpMetricsFamily)))
	if errors.Is(err, unix.ENOENT) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list TCP metrics: %w", err)
	}
	peers, err := dump(c, func(b []byte) (p RecentPeer, ok bool) {
		for typ, v := range attrs(b, unix.GENL_HDRLEN) {
			switch {
			case typ == tcpMetricsAddr:
				p.Remote = IP(v)
			case typ == tcpMetricsSaddr:
				p.Local = IP(v)
			case typ == tcpMetricsAge && len(v) == 8:
				p.Age = time.Duration(nl.NativeEndian().Uint64(v)) * time.Millisecond
			}
		}
		return p, p.Remote.IsValid()
	}, int(number(attr(family, unix.GENL_HDRLEN, unix.CTRL_ATTR_FAMILY_ID))), genlHeader(tcpMetricsGet))
	if err != nil {
		return nil, fmt.Errorf("list TCP metrics: %w", err)
	}
	return peers, nil
}
