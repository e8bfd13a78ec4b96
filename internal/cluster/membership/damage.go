package membership

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// checkStore checks that the store is intact before anything works on it. A damaged one is
// set aside, never removed, and the node becomes another incarnation, for this one may
// have forgotten a vote or an entry that it had acknowledged. The node then belongs to
// no cluster until it has joined again in place of what it was. The only server of a
// cluster has nobody to join: its store stays where it is.
func (n *Self) checkStore() error {
	if d := n.id.Damaged; d != nil {
		_, inPlace := os.Lstat(n.RaftDir())
		_, moved := os.Lstat(n.RaftDir() + ".damaged-" + d.Suffix)
		if inPlace == nil && moved != nil && n.setAsideBefore() {
			return n.setAside(d.Suffix) // a crash came between
		}
	}
	has, err := raftstore.Initialized(n.RaftDir())
	if err == nil && has {
		var store *raftstore.Store
		if store, err = raftstore.Open(n.StoreConfig()); err == nil {
			n.verified = true
			return store.Close()
		}
	}
	if !errors.Is(err, raftstore.ErrCorrupt) {
		return nil // what else is wrong shows when the store is opened for good
	}
	if peers, unknown := n.readPeers(); unknown == nil && len(peers) == 0 {
		n.broken = fmt.Errorf("%w; this was the cluster's only control node, so its store is left in place", err)
		n.log.Error("the store is damaged; no new containers are attached, running containers keep their networks", "err", n.broken)
		return nil
	}
	return n.quarantine(err)
}

// setAsideBefore reports whether the store that is there is one of an earlier incarnation.
func (n *Self) setAsideBefore() bool {
	var store struct {
		Node ipam.NodeID `json:"node"`
	}
	err := atomicfile.ReadJSON(filepath.Join(n.RaftDir(), "store.json"), &store)
	return err != nil || store.Node != n.id.ID // a damaged one is that one
}

// quarantine makes the node another incarnation and sets aside what belonged to the last.
//
// Order: the new identity is durable first. A crash after it finds the old store and goes
// on; the other way round, the node would look like one that never had a cluster.
func (n *Self) quarantine(reason error) error {
	now := time.Now().UTC()
	next := n.id
	next.Former = append(slices.Clone(n.id.Former), n.id.ID)
	next.ID = ipam.NodeID(RandomID())
	next.Damaged = &Damage{Time: now, Suffix: now.Format("20060102T150405"), Reason: reason.Error()}
	if err := next.write(n.opts.Config.DataDir); err != nil {
		return err
	}
	n.id = next
	return n.setAside(next.Damaged.Suffix)
}

// setAside moves what belonged to the former incarnation. It may be called again.
func (n *Self) setAside(suffix string) error {
	dir := n.opts.Config.DataDir
	for _, name := range aside {
		from := filepath.Join(dir, name)
		if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.Rename(from, from+".damaged-"+suffix); err != nil {
			return fmt.Errorf("set the damaged store aside: %w", err)
		}
	}
	if err := atomicfile.SyncDir(dir); err != nil {
		return err
	}
	n.log.Error("the store is damaged and was set aside; no new containers are attached, running containers keep their networks",
		"store", n.RaftDir()+".damaged-"+suffix, "err", n.id.Damaged.Reason, "hint", n.ReplaceHint())
	return nil
}

// Lost says why this node has no store although it had one, nil if that is not so.
func (n *Self) Lost() error {
	switch {
	case n.broken != nil:
		return api.Errorf(api.CodeConflict, "%v", n.broken).
			WithHint("restore a backup: " + hint.AsRoot("stellar cluster restore FILE").Quoted() +
				"; if there is none, start anew: " + hint.AsRoot("stellar agent reset", "stellar cluster init").Quoted())
	case n.id.Damaged != nil && !n.HasCluster():
		return api.Errorf(api.CodeConflict, "the store was damaged and set aside as raft.damaged-%s (%s)", n.id.Damaged.Suffix, n.id.Damaged.Reason).
			WithHint(n.ReplaceHint())
	}
	return nil
}

// HasCluster reports whether the node belongs to a cluster.
func (n *Self) HasCluster() bool { return chans.Closed(n.Initialized) }

// ReplaceHint is the command by which a node with a damaged store takes its former place. If it was
// the only voter, nobody can admit it before its standby has taken over.
func (n *Self) ReplaceHint() string {
	const rejoin = "rejoin with a new token: `stellar cluster join %s --token-file FILE --replace %s`"
	var s standbyRecord
	if err := atomicfile.ReadJSON(n.Path(standbyFile), &s); err == nil && s.Name != "" {
		takeover := fmt.Sprintf("%s%s: %s, unless it has taken over already; on %[2]s: `stellar cluster end-reclaim`", cause.FirstStep, s.Name, cause.FixRecover().Elsewhere().Quoted())
		return takeover + "; then here, " + fmt.Sprintf(rejoin, cmp.Or(s.Address, "HOST:PORT"), n.id.Name)
	}
	at := "HOST:PORT"
	if list, err := n.readPeers(); err == nil && len(list) > 0 {
		at = list[0]
	}
	return fmt.Sprintf(rejoin, at, n.id.Name)
}

// peersFile is inside the data directory: where the other servers were reached last, voters first. When
// the store is gone it is all that is known of them.
const peersFile = "peers.json"

func (n *Self) readPeers() (list []string, err error) {
	err = atomicfile.ReadJSON(n.Path(peersFile), &list)
	return list, err
}

// rememberPeers notes where the other servers are, if that is new.
func (n *Member) rememberPeers() {
	n.rememberStandby()
	var voters, others []string
	for _, m := range n.otherNodes() {
		switch {
		case m.Address == "" || m.Role != ipam.RoleServer:
		case n.Votes(m.ID):
			voters = append(voters, m.Address)
		default:
			others = append(others, m.Address)
		}
	}
	slices.Sort(voters)
	slices.Sort(others)
	list := append(append([]string{}, voters...), others...)
	if was, err := n.readPeers(); err == nil && slices.Equal(was, list) {
		return
	}
	if err := atomicfile.WriteJSON(n.Path(peersFile), list); err != nil {
		n.log.Warn("cannot save the other nodes' addresses", "err", err)
	}
}

// Broken reports whether the store is damaged and was left in place, so that no join can replace it.
func (n *Self) Broken() bool { return n.broken != nil }
