// Package bootstrap forms a cluster from the same two files on every machine: a configuration that lists the control
// nodes, and a shared secret.
//
// An Applicant runs on a machine without a cluster, and either founds one or asks for a join token. An Admission runs on
// a member, and hands out those tokens. Package joining then performs the join. A member's Search finds other clusters at
// the listed addresses. Client and Handler carry the messages, and authenticate both sides by the secret.
//
// The package runs in the agent. Start reading at applicant.go.
package bootstrap

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/ipam"
)

// Key is the hash of the public key that a machine has proven in a TLS handshake. A machine without a cluster makes a new
// key at each start, so a Key identifies one start of one agent, and no other holder of the secret can claim it.
type Key [32]byte

// Request asks a machine for its state and, if Name is set, also for a join token.
type Request struct {
	Name    string      `json:"name,omitempty"`
	Node    ipam.NodeID `json:"node,omitempty"`
	Replace bool        `json:"replace,omitempty"` // the join is to replace a member
	Listed  bool        `json:"listed,omitempty"`  // the sender has found itself in its own list
	// Caller is set if the sender is a member that has lost its leader.
	Caller Caller `json:"caller,omitzero"`
}

// Caller is a member that looks for its control nodes at the listed addresses. The zero value means none.
type Caller struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
}

// isValid reports whether both texts are fit for a message.
func (c Caller) isValid() bool {
	const maxLength = 64
	return ident.Name(c.Name, maxLength) && ident.Name(c.Cluster, maxLength)
}

// Reply is the state of a machine, and its decision about a token.
type Reply struct {
	Cluster string `json:"cluster,omitempty"` // empty if the machine is in no cluster
	Admits  bool   `json:"admits,omitempty"`  // the machine is a control node
	// OtherFounder is true if the machine has a founder's address, and has not found the sender there.
	OtherFounder bool `json:"otherFounder,omitempty"`
	// Heard is a member that has called this machine, which is in no cluster itself.
	Heard Caller `json:"heard,omitzero"`

	Token string `json:"token,omitempty"`
	// Replace is true if the token is for taking the place of the member with the sender's name.
	Replace bool `json:"replace,omitempty"`
	// Reached is the listed address at which the sender has answered. It is set with a token for a control node.
	Reached netip.AddrPort `json:"reached,omitzero"`
	// Refusal and Fix explain why there is no token.
	Refusal string `json:"refusal,omitempty"`
	Fix     string `json:"fix,omitempty"`
}

// Responder replies to a request from the machine with the given key, which has proven that it knows the secret.
type Responder func(ctx context.Context, from Key, r Request) Reply

// Answer is the outcome of a request to one listed machine.
type Answer struct {
	Reply
	Entry   string         // HOST:PORT as listed
	Address string         // Entry, or one of its addresses if Entry is a name with several
	Key     Key            // of the machine that has replied
	At      netip.AddrPort // the IP address that was dialled
	Err     error          // why there is no reply; its text completes a sentence that begins with Address
}

// Ask sends a request to the machine at HOST:PORT.
type Ask func(ctx context.Context, address string, r Request) Answer
