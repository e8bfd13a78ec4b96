package ipam

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ExitLevel is the Level that introduced Exit.
const ExitLevel = 6

// settingExit is the prefix of the setting exit/NETWORK. Its value is Exit.Node.
const settingExit = "exit/"

// ExitUnconfirmed replaces Exit.Node if a recovery has lost the exit, and the reported node is not a server. It is not a
// valid node name, so the network's traffic stays blocked until an operator sets the exit again.
const ExitUnconfirmed = "?"

// Exit names the node through which a network's containers reach the internet.
//
// Both fields are names, and an exit outlives its network and its node. Otherwise `compose down` or the removal of a
// node would let the traffic leave from each container's own node. Only SetNetwork removes an exit.
type Exit struct {
	Network string `json:"network"`
	Node    string `json:"node"`
}

func exitObject(network string) object { return object{kindSetting, settingExit + network} }

func (e Exit) validate() error {
	if !validNetworkName(e.Network) {
		return fmt.Errorf("network name %.64q", e.Network)
	}
	if !validNodeName(e.Node) && e.Node != ExitUnconfirmed {
		return fmt.Errorf("node name %.64q", e.Node)
	}
	return nil
}

// checkExitNode validates the exit node in a command. The empty name is valid.
func checkExitNode(node string) error {
	if node == "" {
		return nil
	}
	return asInvalid(checkName("node name", node))
}

// Exit returns the name of the network's exit node, or "" if the network has none. The node need not be a member.
func (s *State) Exit(network string) string { return s.Setting(settingExit + network) }

// Exits returns all exits, the least recently changed first. Their networks need not exist.
func (s *State) Exits() (all []Exit) {
	for key, node := range s.settings.from(settingExit) {
		network, isExit := strings.CutPrefix(key, settingExit)
		if !isExit {
			break
		}
		all = append(all, Exit{network, node})
	}
	slices.SortStableFunc(all, func(a, b Exit) int {
		return s.revision(exitObject(a.Network)).Compare(s.revision(exitObject(b.Network)))
	})
	return all
}

// setExit stores a network's exit node. The empty name removes the exit.
func (t *tx) setExit(network, node string) {
	if t.Exit(network) == node {
		return
	}
	t.putSetting(settingExit+network, node)
	if _, exists := t.networks.get(network); exists {
		t.touch(t.Access(network))
	}
}

// refuseInternalExit returns ErrInvalid if a network would be internal and have an exit.
func refuseInternalExit(network string, internal bool, node string) error {
	if !internal || node == "" {
		return nil
	}
	return refusal(ErrInvalid, "network %s cannot be internal while it leaves through node %s; to remove the exit, on a control node: stellar network set %[1]s --exit none", network, node)
}

// checkExitSetting validates a stored exit. If node is empty, it checks only the network's name.
func (t *tables) checkExitSetting(key, node string) error {
	network := settingSubject(key)
	if node == "" {
		return checkNetworkName(network)
	}
	if t.cluster.Level < ExitLevel {
		return errors.New("exit below its level")
	}
	return Exit{network, node}.validate()
}

// heldExits returns a revocation for each exit, because an exit revokes a network's direct access to the internet.
func (s *State) heldExits() (revoked []Revocation) {
	for _, e := range s.Exits() {
		revoked = append(revoked, Revocation{At: s.revision(exitObject(e.Network)), Exit: e})
	}
	return revoked
}

// lostExit reports whether the exit e, which was set at the given revision, is missing because of a recovery.
func (s *State) lostExit(e Exit, at Revision) bool {
	current := s.Exit(e.Network)
	return current != e.Node && at.after(s.age(exitObject(e.Network), current != ""))
}

// reclaimExit restores an exit that a node has reported. A node may block traffic, but must not divert it to a machine
// of its choice. The report is therefore trusted only if it names a server.
func (t *tx) reclaimExit(e Exit, at Revision) {
	if n, _ := t.nodes.get(t.byName[e.Node]); n.Role != RoleServer {
		e.Node = ExitUnconfirmed
	}
	t.setExit(e.Network, e.Node)
	t.setRevision(exitObject(e.Network), at)
}
