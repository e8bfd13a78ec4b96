// Package bridgepin decides which Docker addresses are pinned for the containers that read a discovery socket.
// The agent runs it, and the DNS server runs probe_linux.go. Read client_linux.go first.
//
// Docker gives a stopped container's address to the next container that starts, but each start gets a bridge port with
// a new name. A pin ties an address to one bridge port. Package noderules has the rules that check the pins.
package bridgepin

import "net/netip"

// Pin ties an IPv4 address that Docker has assigned to the bridge port of its container.
type Pin struct {
	Addr netip.Addr `json:"addr"`
	Port string     `json:"port"` // the name of the container's host-side interface
	// Container is the container's short ID. Observe leaves it empty, because the kernel does not know it.
	Container string `json:"-"`
}
