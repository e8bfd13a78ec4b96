package membership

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
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A restore builds the server's files in stagingDir and commits them by renaming it to stagedDir.
// Before that nothing else has changed; after it, Load moves the files into place.
const (
	stagingDir = "restore.tmp"
	stagedDir  = "restore.ready"
)

// errRestarting is returned while the node waits for the restart that gives it another identity.
var errRestarting = api.Errorf(api.CodeConflict, "the agent is restarting with a restored server").WithHint("stellar status --wait")

// RestoreServer stages the server of a backup in this node's data directory, as the only voter of
// a new generation. The next Load is that server. After an error, and if the result names a
// leader, the directory is as before.
func (n *Self) RestoreServer(ctx context.Context, b *Backup, force bool) (api.RestoredServer, error) {
	n.initMu.Lock()
	defer n.initMu.Unlock()
	if err := n.checkRestorable(ctx, b); err != nil {
		return api.RestoredServer{}, err
	}
	dir := filepath.Join(n.opts.Config.DataDir, stagingDir)
	defer func() { _ = os.RemoveAll(dir) }() // the next start removes what is left
	tls, err := b.stageKeys(dir)
	if err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	found, err := n.findSurvivors(ctx, b, tls)
	if err != nil {
		return api.RestoredServer{}, err
	}
	out := api.RestoredServer{Cluster: b.Info.Cluster, Node: b.Server.Name, Address: n.advertised().String()}
	if found.leader != "" && !force {
		out.Leader = found.leader
		return out, nil
	}
	if out.Generation, err = n.stageServer(ctx, dir, b, found); err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = os.Rename(dir, filepath.Join(n.opts.Config.DataDir, stagedDir))
	}
	if err != nil {
		return api.RestoredServer{}, stagingError(err)
	}
	n.staged = true
	out.Warnings = n.restoreWarnings(b)
	return out, nil
}

func stagingError(err error) error { return fmt.Errorf("nothing was restored: %w", err) }

// checkRestorable accepts a node without a cluster, and the backup's own server with a damaged
// store.
func (n *Self) checkRestorable(ctx context.Context, b *Backup) error {
	same := n.id.ID == b.Node || slices.Contains(n.id.Former, b.Node)
	_, noJournal := os.Stat(filepath.Join(n.opts.Config.DataDir, "journal"))
	used := n.whole() || n.Lost() != nil || noJournal == nil
	switch {
	case n.staged:
		return errRestarting
	case n.router:
		return api.Errorf(api.CodeConflict, "this machine is an infrastructure router and cannot be a server")
	case used && !same:
		return api.Errorf(api.CodeConflict, "%s is in use by node %s%s; the backup is of server %s of cluster %s",
			n.opts.Config.DataDir, n.id.Name, n.clusterSuffix(), b.Server.Name, b.Info.Cluster).
			WithHint("restore on a fresh machine, or reset this one: stop the agent, run `stellar agent cleanup` and delete that directory")
	case n.whole():
		return api.Errorf(api.CodeConflict, "this machine already is server %s, and its store is intact", n.id.Name).
			WithHint("`stellar status` shows how far a restore is; to undo changes made since the backup: stellar raft snapshot restore FILE")
	case !n.ListenAddress().IsValid():
		return api.Errorf(api.CodeConflict, "this host has no address for other nodes").WithHint("give it a default route, or set `listen` in the configuration")
	}
	left, err := n.opts.Host.Leftovers(ctx)
	if err != nil {
		return err
	}
	own := Identity{Former: append(slices.Clone(b.Former), b.Node)}
	for _, l := range left {
		if !own.Was(l.Node) {
			return api.Errorf(api.CodeConflict, "the kernel has endpoints of node %s, such as %s", l.Node, l.Interface).
				WithHint("stop their containers, or run `stellar agent cleanup`")
		}
	}
	return nil
}

// clusterSuffix returns " of cluster ID", or "" for a node without a certificate.
func (n *Self) clusterSuffix() string {
	tls := n.certs.Load()
	if tls == nil && n.whole() {
		tls, _ = n.openTLS()
	}
	if tls != nil {
		if id, ok := tls.Identity(); ok {
			return " of cluster " + id.Cluster
		}
	}
	return ""
}

// stageKeys writes the backup's keys into a new dir, with a new certificate: the backup may be
// older than a certificate lives.
func (b *Backup) stageKeys(dir string) (*pki.Store, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	tls, err := pki.Open(filepath.Join(dir, tlsDir), pki.Options{})
	if err != nil {
		return nil, err
	}
	if err := selfSign(tls, b.ca, pki.Identity{Cluster: b.Info.Cluster, Node: b.Node, Name: b.Server.Name, Role: pki.RoleServer, Raft: true}); err != nil {
		return nil, err
	}
	if len(b.TunnelKey) == 0 {
		return tls, nil
	}
	return tls, atomicfile.Write(filepath.Join(dir, TunnelKeyFile), b.TunnelKey, 0o600)
}

// selfSign stores the CA's key in tls, and a certificate for id.
func selfSign(tls *pki.Store, ca *pki.CA, id pki.Identity) error {
	if err := tls.SaveCA(ca); err != nil {
		return err
	}
	csr, err := tls.Request(id)
	if err != nil {
		return err
	}
	der, err := ca.Sign(csr, id, time.Now(), certLife)
	if err != nil {
		return err
	}
	roots, err := pki.ParseCerts(ca.CertPEM())
	if err != nil {
		return err
	}
	return tls.Install(der, roots)
}

// stageServer writes store and identity into dir, and returns the new generation.
func (n *Self) stageServer(ctx context.Context, dir string, b *Backup, found survivors) (generation uint64, err error) {
	own, _ := n.Remembered()
	cfg := n.StoreConfig()
	cfg.Dir, cfg.NodeID, cfg.Address = filepath.Join(dir, "raft"), b.Node, peer.RaftAddress(b.Node, n.advertised().String())
	merge := generationAbove(max(found.generation, own.Generation), &generation)
	if err := raftstore.RecoverFromSnapshot(ctx, cfg, b.state, b.Info.Term, raftstore.RecoverOptions{Merge: merge}); err != nil {
		return 0, err
	}
	id := Identity{ID: b.Node, Name: b.Server.Name, Former: b.Former, Registered: &b.Server.MachineID, Restored: true}
	if id.Machine, err = machineHash(); err != nil {
		return 0, err
	}
	if err := id.write(dir); err != nil {
		return 0, err
	}
	return generation, atomicfile.WriteJSON(filepath.Join(dir, restoredFile), restoreRecord{Time: time.Now(), Reclaiming: true, Former: found.addresses})
}

// generationAbove recovers the live state, or without one the restored state, into a generation
// above floor.
func generationAbove(floor uint64, generation *uint64) raftstore.Merge {
	return func(st, live *ipam.State) (_ *ipam.State, err error) {
		if live != nil {
			st = live
		}
		for {
			if st, err = nextLife(generation)(st, nil); err != nil || *generation > floor {
				return st, err
			}
		}
	}
}

func (n *Self) restoreWarnings(b *Backup) (out []string) {
	if name := n.opts.Config.NodeName; name != "" && name != b.Server.Name {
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
	port := n.opts.Config.Tunnel.Port
	if port == 0 {
		port = n.ListenAddress().Port()
	}
	was, now := netip.AddrPortFrom(before.Addr(), facts.Port), netip.AddrPortFrom(n.advertised().Addr(), port)
	if len(clients) > 0 && was != now {
		out = append(out, fmt.Sprintf("the clients %s keep their keys, but dial %s: unless that leads to this machine, change Endpoint in their WireGuard configuration to %s",
			strings.Join(clients, ", "), was, now))
	}
	return out
}

// installRestored moves the files of a committed restore into place, and discards those of an
// interrupted one. It may be killed and called again.
func installRestored(dir string) error {
	if err := os.RemoveAll(filepath.Join(dir, stagingDir)); err != nil {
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
	// The journal and the requests stay: on its own machine the server's containers still run.
	for _, name := range []string{fenceFile, returnFile, subnetFile, contactFile} {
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
