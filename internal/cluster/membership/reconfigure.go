package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/raftstore"
)

// CheckConfigChange returns an error with a hint if the new configuration conflicts with the node's saved state in
// old.DataDir. It checks only keys whose values have changed, and modifies nothing. If the data directory is
// unreadable, every change is accepted.
func CheckConfigChange(old, next config.Config) error {
	id, member := memberOf(old.DataDir)
	namesAnother := next.NodeName != "" && next.NodeName != id.Name
	switch {
	case member && next.DataDir != old.DataDir:
		return checkMoved(id, old.DataDir, next.DataDir)
	case member && next.NodeName != old.NodeName && namesAnother:
		return api.Errorf(api.CodeConflict, "this machine is the member %s, and a member cannot be renamed", id.Name).
			WithHint(renameHint(old.DataDir, id.Name, next.NodeName))
	case next.Role != old.Role && next.Role == config.RoleRouter:
		return checkNoStore(old.DataDir, member)
	}
	return nil
}

// memberOf returns the node identity stored in the data directory dir. member reports whether the node has been
// admitted to a cluster and has not been removed since.
func memberOf(dir string) (id Identity, member bool) {
	id, known, err := readIdentity(dir)
	if err != nil || !known {
		return id, false
	}
	return id, !id.neverAdmitted(dir) && !wasRemoved(dir)
}

// wasRemoved reports whether the data directory records that its node has left the cluster or was removed.
func wasRemoved(dir string) bool {
	var fence fenceState
	return fence.load(dir) == nil && errors.Is(fence.err, ErrRemoved)
}

// renameHint returns the steps by which a member gets another name.
func renameHint(dir, name, newName string) string {
	leave := "`stellar cluster leave`"
	if _, err := os.Lstat(filepath.Join(dir, routerFile)); !errors.Is(err, fs.ErrNotExist) {
		leave = fmt.Sprintf("on a control node: `stellar node rm %s`; here: %s", name, resetCommand.Quoted())
	}
	return fmt.Sprintf("to join again as %s: %s, then %s, then `stellar cluster join --ssh USER@SERVER`, or `stellar cluster init` if this was the only member",
		newName, leave, hint.SetConfig("node-name", newName).Quoted())
}

// checkMoved returns an error unless the new data directory contains the member's identity. Without that identity, the
// agent would start as a new node outside the cluster.
func checkMoved(id Identity, from, to string) error {
	if moved, err := parseIdentity(to); err == nil && moved.ID == id.ID {
		return nil
	}
	copyData := hint.Stop(hint.Agent).Then(hint.AsRoot("cp -aT " + from + " " + to))
	return api.Errorf(api.CodeConflict, "the member %s has its data in %s, and not in %s", id.Name, from, to).
		WithHint("copy the data first: " + copyData.Quoted() + ", then repeat the command")
}

// checkNoStore returns an error if the data directory contains a Raft store. A node must pass this check before it
// becomes a router. A router refuses to start with a Raft store (see loadRouter).
func checkNoStore(dir string, member bool) error {
	if has, _ := raftstore.Initialized(filepath.Join(dir, "raft")); !has {
		return nil
	}
	steps := resetCommand
	if member {
		steps = leaveAndReset
	}
	return api.Errorf(api.CodeConflict, "%s belongs to a node with containers, which cannot become a router", dir).
		WithHint("first: " + steps.Quoted() + ", then repeat the command")
}
