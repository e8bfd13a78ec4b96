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

// RestoreServer turns this machine into the server that made the backup. It only prepares the files, which take effect
// at the next Load. The server then starts a new generation of the cluster as its only voter.
//
// If the cluster still has a leader and force is false, RestoreServer restores nothing and names that leader in its
// result. An error also leaves the data directory unchanged.
func (l *Local) RestoreServer(ctx context.Context, b *Backup, force bool) (api.RestoredServer, error) {
	if err := l.checkRestorable(ctx, b); err != nil {
		return api.RestoredServer{}, err
	}
	dir := l.self.Path(stagingDir)
	defer func() { _ = os.RemoveAll(dir) }() // the next start removes what is left
	tls, err := b.stageKeys(dir)
	if err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	found, err := l.findSurvivors(ctx, b, tls)
	if err != nil {
		return api.RestoredServer{}, err
	}
	out := api.RestoredServer{Cluster: b.Info.Cluster, Node: b.Server.Name, Address: l.self.Advertised().String()}
	if found.leader != "" && !force {
		out.Leader = found.leader
		return out, nil
	}
	if out.Generation, err = l.stageServer(ctx, dir, b, found); err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = os.Rename(dir, l.self.Path(stagedDir))
	}
	if err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	out.Warnings = l.restoreWarnings(b)
	return out, nil
}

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
		return api.Errorf(api.CodeConflict, "this machine is an infrastructure router and cannot be a server")
	case used && !same:
		return api.Errorf(api.CodeConflict, "%s is in use by node %s%s; the backup is from server %s of cluster %s",
			l.self.Config().DataDir, l.self.Identity().Name, l.clusterSuffix(), b.Server.Name, b.Info.Cluster).
			WithHint("restore on a fresh machine, or reset this one: " + hint.AsRoot("stellar agent reset").Quoted())
	case l.self.HasCluster():
		return api.Errorf(api.CodeConflict, "this machine already is server %s, and its store is intact", l.self.Identity().Name).
			WithHint("`stellar status` shows the progress of a restore; to undo changes made since the backup: stellar raft snapshot restore FILE")
	case !l.self.ListenAddress().IsValid():
		return api.Errorf(api.CodeConflict, "this host has no address that other nodes can dial").WithHint(membership.ListenHint())
	}
	left, err := l.host.Leftovers(ctx)
	if err != nil {
		return err
	}
	own := membership.Identity{Former: append(slices.Clone(b.Former), b.Node)}
	for _, e := range left {
		if !own.Was(e.Node) {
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

// stageKeys creates dir and writes the backup's keys into it. It signs a new certificate, because the original
// certificate may have expired.
func (b *Backup) stageKeys(dir string) (*pki.Store, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	tls, err := pki.Open(filepath.Join(dir, membership.TLSDir), pki.Options{})
	if err != nil {
		return nil, err
	}
	if err := membership.SelfSign(tls, b.ca, pki.Identity{Cluster: b.Info.Cluster, Node: b.Node, Name: b.Server.Name, Role: pki.RoleServer, Raft: true}); err != nil {
		return nil, err
	}
	if len(b.TunnelKey) == 0 {
		return tls, nil
	}
	return tls, atomicfile.Write(filepath.Join(dir, TunnelKeyFile), b.TunnelKey, 0o600)
}

// stageServer writes store and identity into dir, and returns the new generation.
func (l *Local) stageServer(ctx context.Context, dir string, b *Backup, found survivors) (generation uint64, err error) {
	own, _ := l.self.Remembered()
	cfg := l.self.StoreConfig()
	cfg.Dir, cfg.NodeID, cfg.Address = filepath.Join(dir, "raft"), b.Node, peer.RaftAddress(b.Node, l.self.Advertised().String())
	merge := generationAbove(max(found.generation, own.Generation), &generation)
	if err := raftstore.RecoverFromSnapshot(ctx, cfg, b.state, b.Info.Term, raftstore.RecoverOptions{Merge: merge}); err != nil {
		return 0, err
	}
	id := membership.Identity{ID: b.Node, Name: b.Server.Name, Former: b.Former, Registered: &b.Server.MachineID, Restored: true}
	if _, err := id.Install(dir); err != nil {
		return 0, err
	}
	return generation, atomicfile.WriteJSON(filepath.Join(dir, restoredFile), restoreRecord{Time: time.Now(), Reclaiming: true, Former: found.addresses})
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

func (l *Local) restoreWarnings(b *Backup) (out []string) {
	if name := l.self.Config().NodeName; name != "" && name != b.Server.Name {
		out = append(out, fmt.Sprintf("the configured node name %s is ignored: the server keeps its name, %s", name, b.Server.Name))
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
	if len(clients) > 0 && was != now {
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
