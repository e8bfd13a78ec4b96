package membership

import (
	"errors"

	"stellar.io/stellar/internal/cluster/peer"
)

// ErrOutOfRaft is returned after `stellar raft remove` of this node. Unlike a removed node, this node is still a member
// of the cluster: it keeps its subnet and its leases, and can return to Raft.
var ErrOutOfRaft = errors.New("node was removed from Raft")

// OutOfRaft reports whether this node was removed from Raft, but not from the cluster.
func (n *Member) OutOfRaft() bool { return errors.Is(n.CutOff(), ErrOutOfRaft) }

// NoteOutOfRaft records that the member at the given address has a leader, and that its Raft configuration lacks this
// node. A node that was off during its removal learns of it in no other way. The next contact with a leader ends the
// note.
func (n *Member) NoteOutOfRaft(address string) {
	address = peer.HostPort(address)
	n.outOfRaftBy.Store(&address)
}

// reenterFix returns the command that brings this node back into Raft.
func (n *Member) reenterFix() string {
	address := "HOST:PORT"
	for _, other := range n.Store.Peers() {
		if other.Voter && other.ID != n.id.ID {
			address = peer.HostPort(other.Address)
		}
	}
	if answered := n.outOfRaftBy.Load(); answered != nil {
		address = *answered
	}
	return "stellar cluster join " + address
}
