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

// LoopbackLinks returns the names of the interfaces that carry forwarded loopback connections. For example, a new
// connection to 127.0.0.1:8080 may be forwarded through an uplink, the tunnel or a Docker bridge. The interfaces of
// Stellar's own endpoints are not included.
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
