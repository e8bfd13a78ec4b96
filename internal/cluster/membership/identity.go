package membership

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

// Identity is who this node is: made once for a data directory, and for good when
// that belongs to a cluster or asked to.
type Identity struct {
	ID   ipam.NodeID `json:"id"`
	Name string      `json:"name"`
	// Machine binds the directory to the machine: a hash of its machine-id, or
	// "" where the machine has none. A copy of the directory on another machine
	// is another node's past and must not speak for it.
	Machine string `json:"machine"`
	// Former are the incarnations that this node was, on this machine and in this
	// directory, before its store was damaged: what they attached is its own.
	Former  []ipam.NodeID `json:"former,omitempty"`
	Damaged *Damage       `json:"damaged,omitempty"` // the last time; nil: never
	// Registered is the Machine that the cluster has on record, where the node has moved to
	// another machine since; a member's record never changes. nil: Machine.
	Registered *string `json:"registered,omitempty"`
	// Restored: the identity came from a backup, and its name holds against the configured one.
	Restored bool `json:"restored,omitempty"`
	// Duplicate is set while this machine is fenced; see ErrDuplicate.
	Duplicate *Duplicate `json:"duplicate,omitempty"`
}

// RegisteredMachine returns the machine id with which the node presents itself to the cluster.
func (id Identity) RegisteredMachine() string {
	if id.Registered != nil {
		return *id.Registered
	}
	return id.Machine
}

// identityFile is inside the data directory.
const identityFile = "node.json"

var (
	// ErrForeignMachine is returned for a data directory that was made on another machine.
	ErrForeignMachine = errors.New("data directory belongs to another machine")
	// ErrNameChanged is returned when the directory's node has another name than is configured.
	ErrNameChanged = errors.New("node name differs from the data directory's")
)

// Damage is why a node has no store any more. It is part of the identity, so that a
// start, however often it is tried, never takes the node for a new one.
type Damage struct {
	Time   time.Time `json:"time"`
	Suffix string    `json:"suffix"` // of what was set aside
	Reason string    `json:"reason"`
}

// aside are the parts of the data directory that belong to an incarnation, in the order
// in which they are set aside: the store last, for it shows that the rest is to do.
var aside = []string{"journal", "tls", "subnet.json", "raft"}

// LoadIdentity reads the identity in dir, or makes one: for a directory that has
// none, and at each start for one that never had to do with a cluster, since a template
// of virtual machines may have been copied with it. It is durable when LoadIdentity
// returns. With the name "", a node takes its host's name until it is admitted, and keeps its name
// from then on. For a node that has left its cluster, a different name is no error. It takes effect when
// the node joins or creates the next cluster.
func LoadIdentity(dir, name string) (Identity, error) {
	id, known, err := readIdentity(dir)
	renamed := name != "" && name != id.Name
	switch {
	case err != nil:
		return Identity{}, err
	case !known, id.neverAdmitted(dir):
		if name, err = nameToTake(name); err != nil || known && name == id.Name {
			return id, err
		}
		if err := os.RemoveAll(filepath.Join(dir, TLSDir)); err != nil {
			return Identity{}, err
		}
		return Identity{ID: ipam.NodeID(RandomID()), Name: name}.Install(dir)
	case renamed && !id.Restored && !wasRemoved(dir):
		return Identity{}, fmt.Errorf("%w: node-name is %q, but this node joined as %q and cannot be renamed while it is a member; omit --node-name, or type: %s",
			ErrNameChanged, name, id.Name, hint.SetConfig("node-name", id.Name).String())
	}
	return id, nil
}

// readIdentity returns the identity that is there, and whether it is known (see known).
func readIdentity(dir string) (id Identity, known bool, err error) {
	id, err = parseIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return id, false, nil
	}
	if err != nil {
		return id, false, err
	}
	if known, err = id.known(dir); err != nil || !known {
		return id, false, err
	}
	if id.Duplicate != nil {
		return id, true, id.duplicateError()
	}
	machine, err := machineHash()
	if err == nil && id.Machine != "" && machine != "" && id.Machine != machine {
		err = fmt.Errorf("%w: %s was created for node %s (%s); on a cloned machine: %s; if this is the original machine and only its /etc/machine-id has changed: %s",
			ErrForeignMachine, dir, id.Name, id.ID.Short(), resetCommand, sameMachineCommand)
	}
	return id, true, err
}

// parseIdentity reads the file, whoever it is about; fs.ErrNotExist without one.
func parseIdentity(dir string) (id Identity, err error) {
	path := filepath.Join(dir, identityFile)
	err = atomicfile.ReadJSON(path, &id)
	if _, unread := errors.AsType[*fs.PathError](err); unread {
		return id, fmt.Errorf("read node identity: %w", err)
	}
	if err != nil || !id.ID.Valid() || id.Name == "" {
		return id, fmt.Errorf("node identity in %s is damaged: restore the file, or start as a new node: %s", path, resetCommand)
	}
	return id, nil
}

// BindToMachine has the directory's identity go on under the machine-id that this
// machine has now, and lifts the fence of a duplicate. The caller holds the directory's lock.
func BindToMachine(dir string) (Identity, error) {
	id, err := parseIdentity(dir)
	if err != nil {
		return id, err
	}
	id.Duplicate = nil
	registered := id.RegisteredMachine()
	if id.Machine, err = machineHash(); err != nil {
		return id, err
	}
	if id.Machine != registered {
		id.Registered = &registered
	}
	return id, id.write(dir)
}

// known reports whether anybody but this directory can know the identity: it has a
// store, asked for a certificate, or was a member before.
func (id Identity) known(dir string) (bool, error) {
	if id.Damaged != nil || len(id.Former) > 0 {
		return true, nil
	}
	for _, name := range aside {
		entries, err := os.ReadDir(filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, unix.ENOTDIR), err == nil && len(entries) > 0:
			return true, nil
		case err != nil:
			return false, fmt.Errorf("identify the data directory's node: %w", err)
		}
	}
	return false, nil
}

// neverAdmitted reports whether dir has only the key of a join that was refused, perhaps for its name.
func (id Identity) neverAdmitted(dir string) bool {
	return id.Damaged == nil && len(id.Former) == 0 && !slices.ContainsFunc([]string{"raft", "journal", SubnetFile, routerFile, TLSDir + "/node.crt"}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// nameToTake returns the name of a node that has not been admitted yet: the configured name, or else the host's.
func nameToTake(configured string) (string, error) {
	if configured != "" {
		return configured, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("node name: %w", err)
	}
	if err := config.ValidateNodeName(host); err != nil {
		return "", fmt.Errorf("the host name is not a valid node name: %w; pass --node-name, or type: %s", err, hint.SetConfig("node-name", "NAME").String())
	}
	return host, nil
}

// Install binds the identity to this machine and writes it into dir.
func (id Identity) Install(dir string) (_ Identity, err error) {
	if id.Machine, err = machineHash(); err != nil {
		return id, err
	}
	return id, id.write(dir)
}

// RandomID returns a new id for a node or a cluster.
func RandomID() string {
	var raw [16]byte
	rand.Read(raw[:])
	return hex.EncodeToString(raw[:])
}

// machineHash identifies the machine without giving its machine-id away
// (machine-id(5) asks for that).
func machineHash() (string, error) {
	data, err := os.ReadFile("/etc/machine-id")
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read machine id: %w", err)
	}
	id := strings.TrimSpace(string(data))
	if id == "" || id == "uninitialized" {
		return "", nil
	}
	sum := sha256.Sum256([]byte("stellar.io/machine\x00" + id))
	return hex.EncodeToString(sum[:16]), nil
}

// Was reports whether an endpoint's mark is that of this node as it was before.
func (id Identity) Was(short string) bool {
	return slices.ContainsFunc(id.Former, func(f ipam.NodeID) bool { return f.Short() == short })
}

func (id Identity) write(dir string) error {
	if err := atomicfile.WriteJSON(filepath.Join(dir, identityFile), id); err != nil {
		return fmt.Errorf("write node identity: %w", err)
	}
	return nil
}
