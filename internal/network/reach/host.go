package reach

import (
	"net/netip"

	"stellar.io/stellar/ipam"
)

// HostAddress returns a node's own address in its subnet. In bridge mode that is the bridge's address. In routed mode it is
// the subnet's first address, which is never assigned to a container.
func HostAddress(s ipam.Subnet) netip.Addr {
	if s.Mode == ipam.ModeRouted {
		return s.Prefix.Addr()
	}
	return s.Gateway()
}

// SubnetAddress returns the HostAddress of a node in the default network, or the zero address if the node has no subnet.
func SubnetAddress(s *ipam.State, id ipam.NodeID) netip.Addr {
	if sub, ok := s.SubnetIn(ipam.DefaultNetwork, id); ok {
		return HostAddress(sub)
	}
	return netip.Addr{}
}

// PeerSubnetAddresses returns the SubnetAddress of each node but self.
func PeerSubnetAddresses(s *ipam.State, self ipam.NodeID) (addrs []netip.Addr) {
	for m := range s.Nodes() {
		if a := SubnetAddress(s, m.ID); a.IsValid() && m.ID != self && !m.Removed {
			addrs = append(addrs, a)
		}
	}
	return addrs
}
