// Package lan finds out whether an IPv4 address is on a link of this host, and whether a device answers there. It
// also refreshes the neighbour entry of a next hop. It sends only ARP requests.
//
// The package runs in the agent. Start reading at lan_linux.go.
package lan

import "net/netip"

// Neighbour holds a host's facts about an address.
type Neighbour struct {
	// Link is the interface by which the host sends to the address, or which has the address.
	Link string
	// Source is the host's own address towards it.
	Source netip.Addr
	// IsOwn is true if the host itself has the address.
	IsOwn bool
	// OnLink is true if the address is on an Ethernet link of the host, without a router in between.
	OnLink bool
	// MACs are the hardware addresses that have answered an ARP request.
	MACs []string
}

// IsSilent reports whether the address is on a link of the host, and no device has answered for it.
func (n Neighbour) IsSilent() bool { return n.OnLink && len(n.MACs) == 0 }
