package peer

import (
	"net"
	"net/netip"
)

// NewCaller returns a Port that calls others and cannot be called: it listens nowhere. It is not
// run; Close ends it.
func NewCaller(cfg Config) (*Port, error) {
	nowhere := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 1)
	cfg.Listen, cfg.Advertise = nowhere, nowhere
	cfg.Listener = newQueue(net.TCPAddrFromAddrPort(nowhere))
	return New(cfg)
}
