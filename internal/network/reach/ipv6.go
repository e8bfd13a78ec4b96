package reach

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// minIPv6MTU is the least MTU that IPv6 allows (RFC 8200).
const minIPv6MTU = 1280

// IPv6 is how far this node's host follows the cluster's IPv6 setting.
type IPv6 struct {
	Prefix netip.Prefix // in force; zero: none
	Failed bool         // IPv6 is on, and the host has it disabled or cannot set it up
}

func (w *Ways) ipv6() IPv6 {
	if w.cfg.IPv6 == nil {
		return IPv6{}
	}
	return w.cfg.IPv6()
}

// noIPv6 returns this node's Facts.NoIPv6. It is false while s has IPv6 off, so that no entry
// raises the cluster's level.
func (v IPv6) noIPv6(s *ipam.State) bool { return v.Failed && s.IPv6().IsValid() }

// ipv6Paths is what the IPv6 paths depend on besides the replicated state.
type ipv6Paths struct {
	relay   string              // by name, like the keys
	applied map[string]peerPath // has the MTUs
	alive   map[string]bool     // have a WireGuard session
}

// measured returns the IPv6 path to a peer with its MTU, or NoPath where packets would be lost
// without an error.
func (k ipv6Paths) measured(p routes.Peer) routes.IPv6Path {
	path, via := p.IPv6, p.Node
	switch path.Path {
	case routes.Tunnel:
		path.MTU = k.applied[p.Node].MTU
	case routes.Relay:
		via, path.MTU = k.relay, k.applied[p.Node].MTU
		if p.Path != routes.Relay { // the probes are IPv4, and measure only the way to the relay
			path.MTU = min(cmp.Or(k.applied[via].MTU, minIPv6MTU), minIPv6MTU)
		}
	default:
		return path
	}
	switch {
	case !k.alive[via]:
		return routes.IPv6Path{Path: routes.NoPath, Why: fmt.Sprintf("no WireGuard handshake with node %s: it is down, or the tunnel's UDP port is closed", via)}
	case path.MTU != 0 && path.MTU < minIPv6MTU:
		return routes.IPv6Path{Path: routes.NoPath, Why: fmt.Sprintf("the tunnel's path MTU is %d, and IPv6 needs %d", path.MTU, minIPv6MTU)}
	}
	return path
}

// probedPaths returns the paths whose MTU is measured. plainIPv4 has the peers among them to which
// only IPv6 takes the tunnel.
func probedPaths(applied map[string]peerPath, peers []routes.Peer) (paths map[string]peerPath, plainIPv4 map[string]bool) {
	paths, plainIPv4 = maps.Clone(applied), map[string]bool{}
	for _, peer := range peers {
		if p, known := paths[peer.Node]; known && plain(p.Path) && peer.IPv6.Path == routes.Tunnel {
			p.Path = routes.Tunnel
			paths[peer.Node], plainIPv4[peer.Node] = p, true
		}
	}
	return paths, plainIPv4
}
