package api

import (
	"cmp"
	"fmt"
	"net/netip"

	"stellar.io/stellar/ipam"
)

// DefaultClusterNetwork is the range of a ClusterSpec that names none. With DefaultSubnetPrefix, the range allows
// 1,024 nodes with 1,022 addresses each.
var DefaultClusterNetwork = netip.MustParsePrefix("172.16.0.0/12")

// DefaultSubnetPrefix is the prefix length of each node's subnet, unless a ClusterSpec names another.
const DefaultSubnetPrefix = 22

// CheckRepeat returns nil if the existing cluster c is what s asks for, and otherwise a CodeConflict error that names the
// first difference.
//
// The address plan must be equal, except that AutoNetwork accepts every range. The other settings can change during a
// cluster's life, so they are compared only if s names them.
func (s ClusterSpec) CheckRepeat(c Cluster) error {
	const leaveHint = "the range and the subnets' size cannot be changed; to create another cluster, leave this one first: `stellar cluster leave`"
	network, subnetPrefix := cmp.Or(s.Network, DefaultClusterNetwork), cmp.Or(s.SubnetPrefix, DefaultSubnetPrefix)
	acceptsAnyRange := s.AutoNetwork && !s.Network.IsValid()
	switch {
	case !acceptsAnyRange && network != c.Network:
		return errOtherCluster(fmt.Sprintf("the range %s, not %s", c.Network, network), leaveHint)
	case subnetPrefix != c.Subnet.Bits():
		return errOtherCluster(fmt.Sprintf("subnets of /%d, not /%d", c.Subnet.Bits(), subnetPrefix), leaveHint)
	case s.AllowFrom != "" && s.AllowFrom != c.AllowFrom:
		return errOtherCluster(fmt.Sprintf("--allow-from %s, not %s", c.AllowFrom, s.AllowFrom),
			fmt.Sprintf("stellar network set %s --allow-from %s", ipam.DefaultNetwork, s.AllowFrom))
	case s.IPv6 && !c.IPv6Prefix.IsValid():
		return errOtherCluster("IPv6 switched off", "stellar cluster set ipv6=on")
	case s.IPv6 && s.IPv6Prefix.IsValid() && s.IPv6Prefix != c.IPv6Prefix:
		return errOtherCluster(fmt.Sprintf("the IPv6 prefix %s, not %s", c.IPv6Prefix, s.IPv6Prefix),
			"omit --ipv6-prefix; `stellar cluster set --help` says how to change the prefix")
	}
	return nil
}

func errOtherCluster(difference, hint string) error {
	reason := ipam.ErrorFromCode(ipam.ErrorCode(ipam.ErrAlreadyInitialized), "this node already belongs to a cluster with "+difference)
	return Errorf(CodeConflict, "%w", reason).WithHint(hint)
}
