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

// setSourcePort prepares the flow of a dial. A new port is source NAT in the conntrack entry of that one
// flow, and leaves no rule behind. The device keeps its port, so other peers, port forwards and the
// rules of both hosts' firewalls go on working. A flow that passes no NAT is left alone.
func (d *Device) setSourcePort(c change) error {
	if c.source == samePort || !c.at.Addr().Is4() {
		return nil
	}
	socket, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(c.at)) // only looks up the route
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
		return nil // a packet came between the two requests; a later dial tries again
	}
	return err
}
