package check

import (
	"fmt"
	"net/netip"
)

// ranges returns the prefixes of all networks, the cluster's range first.
func (f Facts) ranges() []netip.Prefix { return append([]netip.Prefix{f.Network}, f.Others...) }

// rangeOf returns the network outside the cluster's range that has a, else the cluster's range.
func (f Facts) rangeOf(a netip.Addr) netip.Prefix {
	if !f.Network.Contains(a) {
		for _, p := range f.Others {
			if p.Contains(a) {
				return p
			}
		}
	}
	return f.Network
}

// networkOf returns the prefix of the named network that has a, else the cluster's range.
func (f Facts) networkOf(a netip.Addr) netip.Prefix {
	for _, p := range f.Others {
		if p.Contains(a) {
			return p
		}
	}
	return f.Network
}

// subnetOverlapping describes a node's subnet, of any network, that overlaps p; "": none does.
func (f Facts) subnetOverlapping(p netip.Prefix) string {
	for _, subnet := range append([]netip.Prefix{f.Subnet}, f.Own...) {
		if subnet.Overlaps(p) {
			return "this node's subnet " + subnet.String()
		}
	}
	for _, peer := range f.Peers {
		for _, subnet := range append([]netip.Prefix{peer.Subnet}, peer.Others...) {
			if subnet.Overlaps(p) {
				return fmt.Sprintf("the subnet %s of node %s", subnet, peer.Name)
			}
		}
	}
	return ""
}
