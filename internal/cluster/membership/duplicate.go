package membership

import (
	"errors"
	"fmt"
	"strings"

	"stellar.io/stellar/internal/base/hint"
)

// ErrDuplicate is returned when this machine is fenced because another machine has run with the same identity. The
// agent ends with this error and does not start again until BindToMachine or a reset, so a fenced copy neither
// allocates nor votes.
var ErrDuplicate = errors.New("another machine runs with this node's identity")

var sameMachineCommand = hint.AsRoot("stellar agent same-machine")

// Duplicate records the addresses at which two copies of a node have run at the same time.
type Duplicate struct {
	Here  string `json:"here"`
	There string `json:"there"`
}

// sharesAddress reports whether both copies have published the same address, which comes first in each description.
func (d Duplicate) sharesAddress() bool {
	here, _, _ := strings.Cut(d.Here, " ")
	there, _, _ := strings.Cut(d.There, " ")
	return here == there
}

// duplicateError explains the fence. Nothing shows which machine is the clone, so the message leaves that open.
func (id Identity) duplicateError() error {
	newNode := "to make this machine a new node"
	if id.Duplicate.sharesAddress() {
		newNode += ", first give it an IP address that no other machine on its network has, then"
	}
	return fmt.Errorf("%w: node %s (%s) has run at %s and, on this machine, at %s; this machine is fenced, because its agent started later; "+
		"%s: %s; to keep it as %s, first switch the other machine off permanently, then: %s",
		ErrDuplicate, id.Name, id.ID.Short(), id.Duplicate.There, id.Duplicate.Here, newNode, resetCommand, id.Name, sameMachineCommand)
}

// FenceDuplicate stores the fence in the identity file. It always returns an error that matches ErrDuplicate, with which
// the caller must stop the node.
func (n *Self) FenceDuplicate(d Duplicate) error {
	id := n.id
	id.Duplicate = &d
	// If the write fails, the next start is detected as the later one again.
	return errors.Join(id.duplicateError(), id.write(n.opts.Config.DataDir))
}
