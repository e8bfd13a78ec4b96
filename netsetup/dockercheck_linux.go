package netsetup

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/ipam"
)

// DockerAttached reports whether a container with one endpoint, on a bridge of Docker, needs no Attach: its link has
// the lease and Docker's address, and the default route of its process leads to the bridge. It costs a fraction of an
// Attach. A container with another default route needs extra routes, which only Attach checks.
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
