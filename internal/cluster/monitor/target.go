package monitor

import (
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

const (
	// ProbePort is probed at a peer's subnet address. Nothing needs to listen there: the peer's
	// nftables rule, or else its kernel, resets the connection.
	ProbePort = 9

	// FastInterval finds a dead peer within 8.5 s: deadAfter probes of probeTimeout follow it.
	FastInterval = 4 * time.Second
	// TunnelInterval is for the tunnels of a node behind a NAT. After a peer's reboot only this node
	// can start the handshake, and it has 15 s for that.
	TunnelInterval = 8 * time.Second
	// SlowInterval is for peers on which nothing depends at present.
	SlowInterval = 30 * time.Second

	// MaxMesh is the largest cluster in which every node probes every other one.
	MaxMesh = 64
)

// Target says how a peer is probed.
type Target struct {
	ID   ipam.NodeID `json:"id"`
	Name string      `json:"name"`
	Path string      `json:"path"`
	// Addr is zero if no path leads to the peer. Source is zero if the route chooses it.
	Addr   netip.AddrPort `json:"addr,omitzero"`
	Source netip.Addr     `json:"source,omitzero"`
	// Relay is the node that the path passes; "": none.
	Relay ipam.NodeID `json:"relay,omitempty"`
	// Interval is the longest time between probes; zero: none unless DNS answers depend on the peer.
	Interval time.Duration `json:"interval,omitempty"`
}

// Update is what the agent tells the monitor.
type Update struct {
	// Targets are all peers; nil: as before. If they are Partial, they come from a state that may be
	// outdated, and only add peers.
	Targets []Target `json:"targets"`
	Partial bool     `json:"partial,omitempty"`
	// Heard are the peers whose packets have arrived within the last HeardWithin.
	Heard       []ipam.NodeID `json:"heard,omitempty"`
	HeardWithin time.Duration `json:"heardWithin,omitempty"`
}

// Saved is what a monitor passes on to that of the next process.
type Saved struct {
	Targets []Target `json:"targets,omitempty"`
	// Answered are the peers that have answered a probe at their present address.
	Answered []ipam.NodeID `json:"answered,omitempty"`
	Dead     []ipam.NodeID `json:"dead,omitempty"`
}
