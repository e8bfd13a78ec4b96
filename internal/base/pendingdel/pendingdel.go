// Package pendingdel stores the CNI DELs that no agent has answered. A plugin adds a DEL and reports success to its
// client, and the next agent carries the DEL out when it starts.
//
// A plugin knows only the agent's socket, so the queue is a directory beside that socket, with one file for each DEL.
// The socket's directory is emptied at a reboot. The agent therefore makes the queue a link into its data directory.
//
// The package runs in the agent and in the CNI plugins.
package pendingdel

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"stellar.io/stellar/internal/base/atomicfile"
)

const fileSuffix = ".json"

// Del holds the arguments of one DEL.
type Del struct {
	Network     string `json:"network"` // the name of the CNI network
	ContainerID string `json:"containerID"`
	Ifname      string `json:"ifname"`
	NetNS       string `json:"netns,omitempty"`
	IPAMOnly    bool   `json:"ipamOnly,omitempty"`
}

// Queue is the path of a directory with pending DELs. The zero Queue is always empty.
type Queue string

// Beside returns the queue of the agent that listens at socket.
func Beside(socket string) Queue { return Queue(socket + ".pending-del") }

// Add stores d durably, in place of an earlier DEL of the same attachment. If the agent's run directory or data
// directory does not exist, Add stores nothing and succeeds, because no agent runs from there.
func (q Queue) Add(d Del) error {
	if err := os.Mkdir(string(q), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return atomicfile.IgnoreMissing(err)
	}
	if _, err := os.Stat(string(q)); err != nil { // The link may lead nowhere.
		return atomicfile.IgnoreMissing(err)
	}
	return atomicfile.WriteJSON(q.path(d), d)
}

// Remove durably deletes the DEL of d's attachment, if there is one. d.NetNS does not matter.
func (q Queue) Remove(d Del) error {
	if _, err := os.Stat(q.path(d)); err != nil { // On a read-only disk, even removing a missing file fails.
		return atomicfile.IgnoreMissing(err)
	}
	if err := os.Remove(q.path(d)); err != nil {
		return atomicfile.IgnoreMissing(err)
	}
	return atomicfile.SyncDir(string(q))
}

// List returns the stored DELs. If some files cannot be read, List returns the other DELs together with the error.
func (q Queue) List() (all []Del, err error) {
	entries, err := os.ReadDir(string(q))
	if err != nil {
		return nil, atomicfile.IgnoreMissing(err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), fileSuffix) {
			continue // A plugin is still writing this file, or was killed meanwhile.
		}
		var d Del
		if readErr := atomicfile.ReadJSON(filepath.Join(string(q), e.Name()), &d); readErr != nil {
			err = errors.Join(err, atomicfile.IgnoreMissing(readErr))
			continue
		}
		all = append(all, d)
	}
	return all, err
}

// Persist makes the queue a link to dir, so that its DELs survive a reboot. DELs that plugins have stored since the
// boot move to dir. Persist is idempotent. Call it while the agent answers DELs, so that no plugin adds one meanwhile.
func (q Queue) Persist(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if target, err := os.Readlink(string(q)); err == nil && target == dir {
		return nil
	}
	early, err := q.List()
	if err != nil {
		return err
	}
	for _, d := range early {
		if err := Queue(dir).Add(d); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(string(q)); err != nil {
		return err
	}
	return os.Symlink(dir, string(q))
}

func (q Queue) path(d Del) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t", d.Network, d.ContainerID, d.Ifname, d.IPAMOnly))
	return filepath.Join(string(q), hex.EncodeToString(sum[:16])+fileSuffix)
}
