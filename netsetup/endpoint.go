package netsetup

import (
	"net"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/ipam"
)

// NSID is the identity of a network namespace; see nsx.ID for how long it holds.
type NSID = nsx.ID

// Endpoint is an attached container as the kernel has it.
type Endpoint struct {
	Owner      ipam.Owner
	Node       string // short id of the node that attached it, from the alias
	Addr       netip.Addr
	MAC        net.HardwareAddr // of the container's end; nil when only the host's end was seen
	Ifname     string           // in the container
	HostIfname string
	HostIndex  int
	NSID       NSID // zero when unknown
	Up         bool // the host's end
	// Apart: it is in another network than the default network.
	Apart bool
	// Routed: it has a link of its own to the host, and a route, and is no port of the
	// bridge. So have all in routed mode, and in bridge mode those that are apart.
	Routed bool
	// DockerAddr is set for an endpoint that uses the link that Docker has made. The container has this address, and
	// the host translates Addr to it.
	DockerAddr netip.Addr
	// Connected and ConnectedAddr repeat the Spec of the last Attach. ConnectedAddr is set only if the container has
	// that address.
	Connected     bool
	ConnectedAddr netip.Addr
	// Secondary repeats the Spec of the last Attach. HostAddr is then the host's address on the container's other
	// interface, or zero if that interface does not lead to the host, or does not exist yet.
	Secondary bool
	HostAddr  netip.Addr
	// NoDNSRoute is true if the container has no host route to the node's DNS server; see Spec.Nameservers.
	NoDNSRoute bool
}

// Timing says where the time of one Attach went.
type Timing struct {
	Open  time.Duration // socket in the container's namespace
	Link  time.Duration // the veth request
	Guard time.Duration // the right to speak for its address
	Host  time.Duration // alias, host end up
	Guest time.Duration // the container's addresses, routes, interfaces up
	Total time.Duration
	// Adopted: the attachment was there already; only what was wrong was changed.
	Adopted bool
}

// NSInfo is what a container's namespace holds.
type NSInfo struct {
	Interfaces []Interface // without lo, in the kernel's order
	// DefaultRoute: the main table has an IPv4 default route; DefaultRouteOurs: we made it.
	DefaultRoute, DefaultRouteOurs bool
	DefaultVia                     string // the interface of the default route
}

// Interface is an interface of a container.
type Interface struct {
	Name  string
	MAC   net.HardwareAddr
	Up    bool
	Addrs []netip.Prefix
	Ours  bool // its hardware address or alias is of our making
}

// Has reports whether an interface of the given name exists.
func (i NSInfo) Has(name string) bool {
	for _, f := range i.Interfaces {
		if f.Name == name {
			return true
		}
	}
	return false
}
