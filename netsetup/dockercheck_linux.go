package netsetup

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/ipam"
)

// DockerAttached reports whether a container is still attached correctly, so that the caller can skip the much more
// expensive Attach. The container's only endpoint must be on a Docker bridge.
//
// Such a container has both a Stellar address (addr) and a Docker-assigned address. DockerAttached checks both. It also
// requires the container's default route to lead to the bridge. With any other default route, the container needs extra
// routes that only Attach checks.
func (n *Network) DockerAttached(o ipam.Owner, addr netip.Addr, pid int) bool {
	s := n.docker.state.Load()
	p, found := s.port(o)
	hasLease := found && p.Addr == addr && p.bridge != 0
	if !hasLease || p.side || !n.docker.translates(p.Endpoint) {
		return false
	}
	b, _ := s.bridge(o.Interface)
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
