package zone

import (
	"net/netip"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// A container can connect to a server at its first instruction, before its name has reached the server's node. A server
// that admits clients by name then looks up an address that the zone lacks, so that lookup waits; see Answer.Awaited.

// nodeNetwork identifies the subnet that a node holds in a network.
type nodeNetwork struct {
	node    ipam.NodeID
	network string
}

// countOnDockerBridge adds to the count of the hosts in h's subnet that are in a managed Docker network, if h is one of
// them. The caller has locked z.
func (z *Zone) countOnDockerBridge(h Host, by int) {
	if h.Kind != KindDockerBridge {
		return
	}
	key := nodeNetwork{h.Node, h.Network}
	z.dockerBridges[key] += by
	if z.dockerBridges[key] == 0 {
		delete(z.dockerBridges, key)
	}
}

// mayGetHost reports whether a container that the zone lacks may be using an address. The caller has locked z.
func (z *Zone) mayGetHost(a netip.Addr) bool {
	for _, peer := range z.origin.Peers {
		if subnet, ok := peer.SubnetOf(a); ok {
			return !z.states[peer.ID].Dead && z.canLease(peer.ID, subnet, a)
		}
	}
	// This node's containers get their addresses before they start, and their hosts a moment afterwards.
	return z.unattached.hosts.has(a)
}

// canLease reports whether a node can give an address of its subnet to a container. The gateway needs no case, because
// it has the node's name. The caller has locked z.
func (z *Zone) canLease(node ipam.NodeID, subnet ipam.SubnetKey, a netip.Addr) bool {
	isFirst, isLast := a == subnet.Prefix.Addr(), !subnet.Prefix.Contains(a.Next()) // The last one is the transit address.
	if isFirst || isLast {
		return false
	}
	_, dockersHalf := dockerstate.Halves(subnet.Prefix)
	return !dockersHalf.Contains(a) || z.dockerBridges[nodeNetwork{node, subnet.Network}] == 0
}
