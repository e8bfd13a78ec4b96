package portforward

import (
	"net/netip"
	"slices"
)

// servesLoopback reports whether l forwards connections that are made to a loopback address.
func (l Listener) servesLoopback() bool {
	return l.Addr.IsValid() && (!l.Ports.Host.IsValid() || l.Ports.Host.IsLoopback())
}

// LoopbackLeadsTo reports whether connections to a loopback address of this host may be forwarded to addr.
func (s Spec) LoopbackLeadsTo(addr netip.Addr) bool {
	return slices.ContainsFunc(s.Listeners, func(l Listener) bool {
		isReplica := slices.ContainsFunc(l.Others, func(other netip.AddrPort) bool { return other.Addr() == addr })
		return l.servesLoopback() && (l.Addr == addr || isReplica)
	})
}

// LoopbackLinks returns the names of the uplinks, tunnel and Docker bridges through which new connections from a
// loopback address leave the host. It omits the links of Stellar's own endpoints.
func (h Host) LoopbackLinks(s Spec) (names []string) {
	for _, l := range s.Listeners {
		switch {
		case !l.servesLoopback():
		case l.Delivery.Bridge != "":
			names = append(names, l.Delivery.Bridge)
		case l.Via.IsValid():
			names = append(names, h.NextHops[l.Via].Link)
		case slices.Contains(l.Remotes, l.Addr):
			names = append(names, h.Tunnel.Link)
		}
	}
	return names
}
