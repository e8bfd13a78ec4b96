package tunnel

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// The dynamic ports of RFC 6335.
const (
	firstDynamicPort = 49152
	dynamicPorts     = 1<<16 - firstDynamicPort
)

// setSourcePort makes packets to the dialled endpoint leave from the port that c.source selects. It does nothing unless
// this node appears to be behind a NAT router.
//
// To change the port, it creates a local conntrack entry that rewrites the packets to that endpoint. No firewall rule
// is needed for this. The device keeps its listening port, so other peers, port forwards and both hosts' firewall rules
// keep working.
func (d *Device) setSourcePort(c change) error {
	if c.source == samePort || !c.at.Addr().Is4() {
		return nil
	}
	// Connecting a UDP socket looks up the source address without sending a packet.
	socket, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(c.at))
	if err != nil {
		return err
	}
	defer socket.Close()
	src := netip.AddrPortFrom(socket.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), d.cfg.Port)
	if passesNAT := c.peer.Behind || src.Addr().IsPrivate() && !c.at.Addr().IsPrivate(); !passesNAT {
		return nil
	}
	conntrack, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer conntrack.Close()
	if err = conntrack.DeleteUDPFlow(src, c.at); err == nil && c.source == newPort {
		err = conntrack.TranslateUDPFlow(src, c.at, firstDynamicPort+rand.N[uint16](dynamicPorts))
	}
	if errors.Is(err, unix.EEXIST) {
		return nil // A packet recreated the conntrack entry in between. A later dial tries again.
	}
	return err
}
