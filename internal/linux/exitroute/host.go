package exitroute

import (
	"net/netip"
	"time"

	"stellar.io/stellar/internal/linux/nlx"
)

// Host describes the node's interfaces.
type Host struct {
	ObservedAt time.Time // when the observation began

	Links   []nlx.Link
	Bridges []Bridge
	Ports   []Port
	// OnLink lists the IPv4 and IPv6 prefixes in which the host has an address. Of an uplink's public IPv4 prefix, it
	// has only the host's address.
	OnLink []netip.Prefix
	// StrictUplinks lists the uplinks whose reverse path filter drops the internet's requests to published ports of a
	// network with an exit. Stellar prevents that with src_valid_mark, except on a host that routes by packet mark.
	StrictUplinks []string
}

// Bridge is a Linux bridge of the host.
type Bridge struct {
	Name     string
	Ports    []string       // The names of the attached interfaces.
	Prefixes []netip.Prefix // The prefixes of the bridge's addresses.
	Gateway  netip.Addr     // The bridge's first IPv4 address, or zero.
}

// Port is the host's end of a veth pair that leads to another network namespace.
type Port struct {
	Index     int
	PeerIndex int // The index of the other end, in its namespace.
	Name      string
	Namespace int    // The ID by which the host knows that namespace.
	Running   bool   // Both ends are up.
	Bridge    string // The port's bridge, or "" for a routed port.
	// Addr is the Gateway of the bridge. For a routed port, it is the container's IPv4 address, to which the host has a route.
	Addr netip.Addr
}

// bridgeOf returns the name of the bridge whose prefixes contain an address, or "".
func (h Host) bridgeOf(a netip.Addr) string {
	for _, b := range h.Bridges {
		if contains(b.Prefixes, a) {
			return b.Name
		}
	}
	return ""
}

// upIndex returns the index of the named interface, or 0 if that interface is missing or down.
func (h Host) upIndex(name string) int {
	for _, l := range h.Links {
		if l.Name == name && l.Up() {
			return l.Index
		}
	}
	return 0
}
