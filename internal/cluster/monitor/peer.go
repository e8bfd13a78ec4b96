package monitor

import (
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// State is the monitor's verdict on a peer.
type State string

const (
	// Unknown means that the peer is not probed, or has never answered at its current address.
	Unknown State = "unknown"
	// Alive means that the peer's machine answers. Its agent may be stopped.
	Alive State = "alive"
	// Dead means that the peer has stopped answering, because its machine is off or the path is broken.
	Dead State = "dead"
)

// Peer holds the liveness state and probe results of one node.
type Peer struct {
	Name string `json:"name"`
	// Path is the routes.Path that the probes take, Addr is their destination, and Source is Target.Source.
	Path   string         `json:"path"`
	Addr   netip.AddrPort `json:"addr,omitzero"`
	Source netip.Addr     `json:"source,omitzero"`
	State  State          `json:"state"`
	// RTT is the round-trip time of the last answered probe, or zero if no probe was answered.
	RTT time.Duration `json:"rtt,omitempty"`
	// Silence is the monotonic time since the last answer. It is negative if the peer has never answered.
	Silence time.Duration `json:"silence"`
	// Unanswered counts the probes since the last answer, even if State is Unknown.
	Unanswered int `json:"unanswered,omitempty"`
	// Relay is the name of the node that relays traffic to the peer, if any. RelayDown is true if the relay does not
	// answer either, in which case the peer's own machine may be up.
	Relay     string `json:"relay,omitempty"`
	RelayDown bool   `json:"relayDown,omitempty"`
	// Missing is true if the peer answered before this process started, but has not answered since. State stays
	// Unknown, because this node's own network may still be starting after a reboot.
	Missing bool `json:"missing,omitempty"`
	// Stalled is true if an answer is overdue, so a tunnel to the peer needs a new handshake.
	Stalled bool `json:"stalled,omitempty"`
}

// Down reports whether the peer is dead for a reason other than a dead relay.
func (p Peer) Down() bool { return p.State == Dead && !p.RelayDown }

// Snapshot holds the state of all peers at one moment. It is immutable and may be nil.
type Snapshot map[ipam.NodeID]Peer

// Of returns the peer with the given ID. A peer that is not in the snapshot has the state Unknown.
func (s Snapshot) Of(id ipam.NodeID) Peer {
	if p, ok := s[id]; ok {
		return p
	}
	return Peer{State: Unknown, Silence: -1}
}

// ByName is like Of, but looks the peer up by name.
func (s Snapshot) ByName(name string) Peer {
	for _, p := range s {
		if p.Name == name {
			return p
		}
	}
	return Peer{Name: name, State: Unknown, Silence: -1}
}
