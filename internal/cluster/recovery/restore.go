package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A restore builds the server's files in stagingDir, and commits them by renaming that directory to stagedDir. Nothing
// else changes before the rename. The next Load moves the files into place.
const (
	stagingDir = "restore.tmp"
	stagedDir  = "restore.ready"
)

// newIDFile is a marker in stagedDir. It says that the restored server has another ID than the backup's server.
const newIDFile = "new-id"

// RestoreServer turns this machine into the server that made the backup. It only prepares the files, which take effect
// at the next Load. The server then starts a new generation of the cluster as its only voter. It gets a new ID if a
// member reports that the backup's server was removed; see successor.go.
//
// If the cluster still has a leader and force is false, RestoreServer restores nothing and names that leader in its
// result. An error also leaves the data directory unchanged.
func (l *Local) RestoreServer(ctx context.Context, b *Backup, force bool) (out api.RestoredServer, err error) {
	if err := l.checkRestorable(ctx, b); err != nil {
		return api.RestoredServer{}, err
	}
	link := b.state.LinkOf(b.Server)
	undo, err := l.self.SettleAddress(membership.Home{Toward: link, KeepsPublic: membership.HasPublic(b.Server) && !candidates.Public(link)})
	if err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	defer func() {
		if err != nil || out.Leader != "" {
			undo()
		}
	}()
	if !l.self.ListenAddress().IsValid() {
		return api.RestoredServer{}, l.self.NoAddressError()
	}
	defer l.discardStaging()
	id := l.identityFrom(b)
	found, err := l.findSurvivors(ctx, b, id, 0)
	if err == nil && found.removed {
		id = successorOf(id)
		found, err = l.askAsSuccessor(ctx, b, id, max(found.generation, b.Info.Generation)+1)
	}
	if err != nil {
		return api.RestoredServer{}, err
	}
	if found.refusal != "" {
		return api.RestoredServer{}, api.Errorf(api.CodeConflict, "%s", refusedRestore(id.Name, found.refusal)).WithHint(refusedRestoreFix)
	}
	out = api.RestoredServer{Cluster: b.Info.Cluster, Node: id.Name, Address: l.self.Advertised().String()}
	if found.leader != "" && !force {
		out.Leader = found.leader
		return out, nil
	}
	if out.Generation, err = l.stageServer(ctx, b, id, found); err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	out.Warnings = l.restoreWarnings(b, id)
	return out, nil
}

// identityFrom returns the identity of the backup's server on this machine. Its former IDs include the IDs that this data
// directory has had, because containers may still run here that were attached under them.
func (l *Local) identityFrom(b *Backup) membership.Identity {
	former := slices.Clone(b.Former)
	if l.hasMade(b) {
		own := l.self.Identity()
		former = slices.Concat(former, own.Former, []ipam.NodeID{own.ID})
		slices.Sort(former)
		former = slices.DeleteFunc(slices.Compact(former), func(id ipam.NodeID) bool { return id == b.Node })
	}
	return membership.Identity{ID: b.Node, Name: b.Server.Name, Former: former, Registered: &b.Server.MachineID, Restored: true}
}

// discardStaging deletes the files of a restore that was not committed. If that fails, the next start deletes them.
func (l *Local) discardStaging() { _ = os.RemoveAll(l.self.Path(stagingDir)) }

func stagingError(err error) error { return fmt.Errorf("nothing was restored: %w", err) }

// checkRestorable checks that the backup may be restored on this machine. Two kinds of machine qualify:
//   - A fresh machine that belongs to no cluster.
//   - The server that made the backup, if its store is damaged.
func (l *Local) checkRestorable(ctx context.Context, b *Backup) error {
	same := l.hasMade(b)
	_, noJournal := os.Stat(l.self.Path("journal"))
	used := l.self.HasCluster() || l.self.Lost() != nil || noJournal == nil
	switch {
	case l.self.IsRouter():
		return api.Errorf(api.CodeConflict, "this machine is an infrastructure router and cannot be a control node")
	case used && !same:
		return api.Errorf(api.CodeConflict, "%s is in use by node %s%s; the backup is from control node %s of cluster %s",
			l.self.Config().DataDir, l.self.Identity().Name, l.clusterSuffix(), b.Server.Name, b.Info.Cluster).
			WithHint("restore on a fresh machine, or reset this one: " + hint.AsRoot("stellar agent reset").Quoted())
	case l.self.HasCluster():
		return api.Errorf(api.CodeConflict, "this machine already is control node %s, and its store is intact", l.self.Identity().Name).
			WithHint("`stellar status` shows the progress of a restore; to undo changes made since the backup: stellar raft snapshot restore FILE")
	}
	left, err := l.host.Leftovers(ctx)
	if err != nil {
		return err
	}
	own := l.identityFrom(b)
	for _, e := range left {
		if e.Node != own.ID.Short() && !own.Was(e.Node) {
			return e.Refusal()
		}
	}
	return nil
}

// hasMade reports whether the data directory belongs to the server that made the backup.
func (l *Local) hasMade(b *Backup) bool {
	return l.self.Identity().ID == b.Node || slices.Contains(l.self.Identity().Former, b.Node)
}

// clusterSuffix returns " of cluster ID", or "" for a node without a cluster.
func (l *Local) clusterSuffix() string {
	if !l.self.HasCluster() || l.self.ClusterID() == "" {
		return ""
	}
	return " of cluster " + l.self.ClusterID()
}

// stageKeys creates dir and writes the backup's keys into it. It signs a new certificate for id, because the original
// certificate may have expired. A successor does not get the tunnel key, which the removed machine may still have.
func (b *Backup) stageKeys(dir string, id membership.Identity) (*pki.Store, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	tls, err := pki.Open(filepath.Join(dir, membership.TLSDir), pki.Options{})
	if err != nil {
		return nil, err
	}
	if err := membership.SelfSign(tls, b.ca, pki.Identity{Cluster: b.Info.Cluster, Node: id.ID, Name: id.Name, Role: pki.RoleServer, Raft: true}); err != nil {
		return nil, err
	}
	switch {
	case id.ID != b.Node:
		err = atomicfile.Write(filepath.Join(dir, newIDFile), nil, 0o600)
	case len(b.TunnelKey) > 0:
		err = atomicfile.Write(filepath.Join(dir, TunnelKeyFile), b.TunnelKey, 0o600)
	}
	return tls, err
}

// stageServer writes the keys, the store and the identity of the restored server, and commits them. It returns the new
// generation.
func (l *Local) stageServer(ctx context.Context, b *Backup, id membership.Identity, found survivors) (generation uint64, err error) {
	dir := l.self.Path(stagingDir)
	if _, err := b.stageKeys(dir, id); err != nil {
		return 0, err
	}
	record := restoreRecord{Time: time.Now(), Reclaiming: true, Former: found.addresses, NewID: id.ID != b.Node}
	own, _ := l.self.Remembered()
	raise := generationAbove(max(found.generation, own.Generation), &generation)
	merge := func(st, live *ipam.State) (*ipam.State, error) {
		st, err := raise(st, live)
		if err == nil && record.NewID {
			err = st.Succeed(b.Node, id.ID, id.Name)
		}
		return st, err
	}
	cfg := l.self.StoreConfig()
	cfg.Dir, cfg.NodeID, cfg.Address = filepath.Join(dir, "raft"), id.ID, peer.RaftAddress(id.ID, l.self.Advertised().String())
	if err := raftstore.RecoverFromSnapshot(ctx, cfg, b.state, b.Info.Term, raftstore.RecoverOptions{Merge: merge}); err != nil {
		return 0, err
	}
	if _, err := id.Install(dir); err != nil {
		return 0, err
	}
	if err := atomicfile.WriteJSON(filepath.Join(dir, restoredFile), record); err != nil {
		return 0, err
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	return generation, os.Rename(dir, l.self.Path(stagedDir))
}

// generationAbove returns a Merge callback that starts a new generation with a number greater than floor. The callback
// stores the chosen number in *generation.
//
// On a running store, the new generation continues from the store's current state. On a new store, it continues from
// the snapshot being restored.
func generationAbove(floor uint64, generation *uint64) raftstore.Merge {
	return func(st, live *ipam.State) (_ *ipam.State, err error) {
		if live != nil {
			st = live
		}
		for {
			if st, err = st.ForRestore(nil, newLife()); err != nil {
				return nil, err
			}
			*generation, _ = st.Generation()
			if *generation > floor {
				return st, nil
			}
		}
	}
}

func (l *Local) restoreWarnings(b *Backup, id membership.Identity) (out []string) {
	if name := l.self.Config().NodeName; name != "" && name != b.Server.Name {
		out = append(out, fmt.Sprintf("the configured node name %s is ignored: the control node keeps its name, %s", name, b.Server.Name))
	}
	var clients []string
	for c, lease := range b.state.Clients() {
		if lease.Node == b.Node {
			clients = append(clients, c.Name)
		}
	}
	facts, _ := b.state.Facts(b.Node)
	before, _ := netip.ParseAddrPort(b.Server.Address)
	port := l.self.Config().Tunnel.Port
	if port == 0 {
		port = l.self.ListenAddress().Port()
	}
	was, now := netip.AddrPortFrom(before.Addr(), facts.Port), netip.AddrPortFrom(l.self.Advertised().Addr(), port)
	switch {
	case len(clients) == 0:
	case id.ID != b.Node:
		out = append(out, fmt.Sprintf("WireGuard clients (%s) were removed with node %s after the backup; add each again: `stellar client add NAME`",
			strings.Join(clients, ", "), b.Server.Name))
	case was != now:
		out = append(out, fmt.Sprintf("WireGuard clients (%s) still dial %s: if that address does not reach this machine, change Endpoint in their configuration to %s",
			strings.Join(clients, ", "), was, now))
	}
	if !l.hasMade(b) {
		out = append(out, project.LostExternalWarnings(project.ExternalServicesOf(b.state, b.Node))...)
	}
	return out
}

// installRestored moves the files of a committed restore into place, and discards the files of an interrupted restore.
// It is safe to call again after a crash.
func installRestored(dir string) error {
	if err := atomicfile.Tidy(filepath.Join(dir, stagingDir)); err != nil {
		return err
	}
	staged := filepath.Join(dir, stagedDir)
	if err := dropFilesOfFormerID(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(staged)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Delete the files that describe the node's previous membership. The "journal" and "requests" directories are
	// deliberately kept, because they describe containers that may still be running on the server's original machine.
	for _, name := range []string{membership.FenceFile, rejoinFile, membership.SubnetFile, membership.ContactFile} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for _, e := range entries {
		target := filepath.Join(dir, e.Name())
		if e.Name() == "raft" {
			err = os.Rename(target, target+".before-restore-"+time.Now().UTC().Format("20060102T150405.000"))
		} else {
			err = os.RemoveAll(target)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Rename(filepath.Join(staged, e.Name()), target); err != nil {
			return err
		}
	}
	return errors.Join(atomicfile.SyncDir(dir), os.Remove(staged), atomicfile.SyncDir(dir))
}

// dropFilesOfFormerID deletes the journal and the tunnel key if the committed restore has a new ID. The agent then
// creates a key, and rebuilds its leases from the kernel and the replicated state.
func dropFilesOfFormerID(dir string) error {
	marker := filepath.Join(dir, stagedDir, newIDFile)
	if _, err := os.Lstat(marker); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(dir, "journal")), os.RemoveAll(filepath.Join(dir, TunnelKeyFile)), atomicfile.SyncDir(dir)); err != nil {
		return err
	}
	return os.Remove(marker)
}
