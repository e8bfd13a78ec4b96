package nlx

import (
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// brStateForwarding is BR_STATE_FORWARDING of linux/if_bridge.h.
const brStateForwarding = 3

// BridgePort holds the settings of a bridge port. The netlink library lacks the multicast and broadcast flood flags,
// and needs a separate request for each other setting.
type BridgePort struct {
	Learning                                     bool
	UnicastFlood, MulticastFlood, BroadcastFlood bool
	// ProxyARP makes the bridge answer ARP requests that arrive on this port, and stops flooding to the port.
	// ProxyARPWiFi makes the bridge answer ARP requests from any port for the addresses behind this port.
	ProxyARP, ProxyARPWiFi bool
	Hairpin                bool
	// GroupFwdMask selects the link-local multicast groups whose frames the bridge forwards normally. Bit x stands for
	// 01:80:c2:00:00:0x.
	GroupFwdMask uint16
}

func (p *BridgePort) flags() map[uint16]*bool {
	return map[uint16]*bool{
		unix.IFLA_BRPORT_LEARNING:      &p.Learning,
		unix.IFLA_BRPORT_UNICAST_FLOOD: &p.UnicastFlood,
		unix.IFLA_BRPORT_MCAST_FLOOD:   &p.MulticastFlood,
		unix.IFLA_BRPORT_BCAST_FLOOD:   &p.BroadcastFlood,
		unix.IFLA_BRPORT_PROXYARP:      &p.ProxyARP,
		unix.IFLA_BRPORT_PROXYARP_WIFI: &p.ProxyARPWiFi,
		unix.IFLA_BRPORT_MODE:          &p.Hairpin,
	}
}

// LinkSetBridgePort applies all settings to a link that is a bridge's port.
func (c *Conn) LinkSetBridgePort(index int, p BridgePort) error {
	data := nested(unix.IFLA_INFO_SLAVE_DATA, nl.NewRtAttr(unix.IFLA_BRPORT_GROUP_FWD_MASK, nl.Uint16Attr(p.GroupFwdMask)))
	for typ, on := range p.flags() {
		value := uint8(0)
		if *on {
			value = 1
		}
		data.AddRtAttr(int(typ), nl.Uint8Attr(value))
	}
	// RTM_SETLINK would ignore IFLA_LINKINFO.
	return c.change(unix.RTM_NEWLINK, 0, ifInfo(index), nested(unix.IFLA_LINKINFO, data))
}

// parsePort decodes IFLA_INFO_SLAVE_DATA or IFLA_PROTINFO.
func (l *Link) parsePort(b []byte) {
	if len(b) == 0 {
		return
	}
	flags := l.Port.flags()
	flags[unix.IFLA_BRPORT_ISOLATED] = &l.Isolated
	for typ, v := range attrs(b, 0) {
		switch on := flags[typ]; {
		case on != nil:
			*on = number(v) != 0
		case typ == unix.IFLA_BRPORT_STATE:
			l.Forwarding = number(v) == brStateForwarding
		case typ == unix.IFLA_BRPORT_GROUP_FWD_MASK:
			l.Port.GroupFwdMask = uint16(number(v))
		}
	}
}
