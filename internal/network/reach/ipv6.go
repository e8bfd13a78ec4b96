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

// IPv6 describes whether this host has applied the cluster's IPv6 setting.
type IPv6 struct {
	Prefix netip.Prefix // the applied prefix, if any
	Failed bool         // IPv6 is on, and the host has it disabled or cannot set it up
}

func (w *Ways) ipv6() IPv6 {
	if w.cfg.IPv6 == nil {
		return IPv6{}
	}
	return w.cfg.IPv6()
}

// noIPv6 reports whether the cluster has IPv6 turned on, but this host has failed to set it up. The result is published
// as Facts.NoIPv6. A failure counts only while IPv6 is on, because publishing it raises the cluster's feature level.
func (v IPv6) noIPv6(s *ipam.State) bool { return v.Failed && s.IPv6().IsValid() }

// ipv6Paths holds the local measurements that affect the IPv6 paths to peers. Its maps are keyed by node name.
type ipv6Paths struct {
	relay   string              // the name of the relay node
	applied map[string]peerPath // the applied paths, with their MTUs
	alive   map[string]bool     // the peers that have a WireGuard session
}

// measured returns the IPv6 path to a peer with its MTU, or NoPath if the path would silently drop packets.
func (k ipv6Paths) measured(p routes.Peer) routes.IPv6Path {
	path, via := p.IPv6, p.Node
	switch path.Path {
	case routes.Tunnel:
		path.MTU = k.applied[p.Node].MTU
	case routes.Relay:
		via, path.MTU = k.relay, k.applied[p.Node].MTU
		if p.Path != routes.Relay { // MTU probes use IPv4, so only the hop to the relay has been measured.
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

// probedPaths returns the paths to consider for MTU probes. A peer's IPv4 traffic can bypass the tunnel while its IPv6
// traffic goes through it. Such a peer is returned with a tunnel path, so that the tunnel's MTU gets measured. The peer
// is also added to the set plainIPv4.
func probedPaths(applied map[string]peerPath, peers []routes.Peer) (paths map[string]peerPath, plainIPv4 map[string]bool) {
	paths, plainIPv4 = maps.Clone(applied), map[string]bool{}
	for _, peer := range peers {
		if p, known := paths[peer.Node]; known && p.Path.Plain() && peer.IPv6.Path == routes.Tunnel {
			p.Path = routes.Tunnel
			paths[peer.Node], plainIPv4[peer.Node] = p, true
		}
	}
	return paths, plainIPv4
}
