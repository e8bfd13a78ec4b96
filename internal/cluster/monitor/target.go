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

	// FastInterval is the probe interval that detects a dead peer within 8.5 s, which is one interval plus deadAfter
	// probe timeouts.
	FastInterval = 4 * time.Second
	// TunnelInterval is how often a node behind a NAT probes its tunnel peers. A rebooted peer cannot reach such a
	// node, so the tunnel stays down until a failed probe makes the node start a new handshake. The interval is short
	// enough to restore traffic within the documented limit of 15 s.
	TunnelInterval = 8 * time.Second
	// SlowInterval is the probe interval for peers that nothing currently depends on.
	SlowInterval = 30 * time.Second

	// MaxMesh is the largest cluster in which every node probes every other one.
	MaxMesh = 64
)

// Target says how a peer is probed.
type Target struct {
	ID   ipam.NodeID `json:"id"`
	Name string      `json:"name"`
	Path string      `json:"path"`
	// Addr is the probe's destination, or zero if there is no path to the peer. Source is the probe's source address,
	// or zero to let the kernel choose.
	Addr   netip.AddrPort `json:"addr,omitzero"`
	Source netip.Addr     `json:"source,omitzero"`
	// Relay is the node that relays traffic to the peer, or "" for a direct path.
	Relay ipam.NodeID `json:"relay,omitempty"`
	// Interval is the maximum time between probes. Zero means that the peer is probed only while its health affects DNS
	// answers.
	Interval time.Duration `json:"interval,omitempty"`
}

// Update is a message from the agent to the monitor.
type Update struct {
	// Targets lists all peers, or is nil if they are unchanged. If Partial is true, the list may be outdated and is
	// used only to add peers.
	Targets []Target `json:"targets"`
	Partial bool     `json:"partial,omitempty"`
	// Heard are the peers whose packets have arrived within the last HeardWithin.
	Heard       []ipam.NodeID `json:"heard,omitempty"`
	HeardWithin time.Duration `json:"heardWithin,omitempty"`
}

// Saved is the state of a Monitor that survives a process restart.
type Saved struct {
	Targets []Target `json:"targets,omitempty"`
	// Answered are the peers that have answered a probe at their present address.
	Answered []ipam.NodeID `json:"answered,omitempty"`
	Dead     []ipam.NodeID `json:"dead,omitempty"`
}
