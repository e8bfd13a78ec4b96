package check

import (
	"fmt"
	"net/netip"
)

// ranges returns the cluster's range, followed by the prefixes of the named networks.
func (f Facts) ranges() []netip.Prefix { return append([]netip.Prefix{f.Network}, f.Others...) }

// rangeOf returns the cluster's range, unless the address belongs to a named network outside that range. In that case
// it returns the network's prefix.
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

// networkOf returns the prefix of the named network that contains the address. For any other address it returns the
// cluster's range.
func (f Facts) networkOf(a netip.Addr) netip.Prefix {
	for _, p := range f.Others {
		if p.Contains(a) {
			return p
		}
	}
	return f.Network
}

// subnetOverlapping looks for a node's subnet that overlaps p, and describes it for a message. It returns "" if there
// is none.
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
