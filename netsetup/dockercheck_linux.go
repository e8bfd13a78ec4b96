package netsetup

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/ipam"
)

// DockerAttached reports whether a Docker container's network setup is still intact. If so, the caller can skip the
// much more expensive Attach. The container must have a single endpoint, on a Docker bridge.
//
// The container has two IP addresses: addr from Stellar, and another from Docker. Both are checked.
func (n *Network) DockerAttached(o ipam.Owner, addr netip.Addr, pid int) bool {
	s := n.docker.state.Load()
	p, found := s.port(o)
	hasLease := found && p.Addr == addr && p.bridge != 0
	if !hasLease || p.side || !n.docker.translates(p.Endpoint) {
		return false
	}
	b, _ := s.bridge(o.Interface)
	// If the default route does not lead to the bridge, the container needs extra routes. Only Attach can check those,
	// so return false in that case.
	routed, err := procfs.HasDefaultRoute(pid, b.gateway())
	if !routed || err != nil {
		return false
	}
	var addressed bool
	err = n.withConn(func(c *nlx.Conn) (err error) {
		addressed, err = c.HasAddrIn(p.guest.nsid, p.guest.index, p.DockerAddr)
		return err
	})
	return addressed && err == nil
}
