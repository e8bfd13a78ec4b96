package monitor

import (
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// State is the monitor's verdict on a peer.
type State string

const (
	// Unknown: the peer has never answered at its present address, or is not probed.
	Unknown State = "unknown"
	// Alive: the peer's machine answers. Its agent may be stopped.
	Alive State = "alive"
	// Dead: the peer has answered before, and has stopped: its machine is off, or the path is broken.
	Dead State = "dead"
)

// Peer is what the monitor knows about one node.
type Peer struct {
	Name string `json:"name"`
	// Path is the routes.Path that the probes take, and Addr their destination.
	Path  string         `json:"path"`
	Addr  netip.AddrPort `json:"addr,omitzero"`
	State State          `json:"state"`
	// RTT is the round trip of the last answered probe; zero: none was answered.
	RTT time.Duration `json:"rtt,omitempty"`
	// Silence is the time since the last answer, by the monotonic clock; negative: there was none.
	Silence time.Duration `json:"silence"`
	// Unanswered counts the probes since the last answer, also of a peer that is Unknown.
	Unanswered int `json:"unanswered,omitempty"`
	// Relay is the name of the node that the path "relay" passes. RelayDown: that node does not
	// answer either, so State says nothing about the peer's own machine.
	Relay     string `json:"relay,omitempty"`
	RelayDown bool   `json:"relayDown,omitempty"`
	// Missing: the peer answered an earlier process, as before a reboot, and does not answer this
	// one. It is Unknown, for this node's own network may not be up yet.
	Missing bool `json:"missing,omitempty"`
	// Stalled: an answer is overdue, so a tunnel to the peer needs a new handshake.
	Stalled bool `json:"stalled,omitempty"`
}

// Down reports whether the peer is dead, and a dead relay does not explain that.
func (p Peer) Down() bool { return p.State == Dead && !p.RelayDown }

// Snapshot has all peers at one moment. It is not changed after it was made, and may be nil.
type Snapshot map[ipam.NodeID]Peer

// Of returns a peer, which is Unknown if the snapshot lacks it.
func (s Snapshot) Of(id ipam.NodeID) Peer {
	if p, ok := s[id]; ok {
		return p
	}
	return Peer{State: Unknown, Silence: -1}
}

// ByName is Of for a node's name.
func (s Snapshot) ByName(name string) Peer {
	for _, p := range s {
		if p.Name == name {
			return p
		}
	}
	return Peer{Name: name, State: Unknown, Silence: -1}
}
