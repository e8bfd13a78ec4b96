package node

import (
	"context"
	"io"
	"log/slog"
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/recovery"
)

// RestoreBackup implements server.Backups.
func (n *Node) RestoreBackup(ctx context.Context, r io.Reader, s api.RestoreSpec) (api.RestoredServer, error) {
	if own := n.opts.Config.DataDir; s.DataDir != "" && !sameFile(s.DataDir, own) {
		return api.RestoredServer{}, api.Errorf(api.CodeConflict, "data directory %s is in use, but the agent that answers uses %s", s.DataDir, own).
			WithHint("select the other agent with --address, or stop it")
	}
	b, err := recovery.ReadBackup(r)
	if err != nil {
		return api.RestoredServer{}, err
	}
	out, err := n.local.RestoreServer(ctx, b, s.Force)
	if err == nil && out.Leader == "" {
		n.StartAnew()
	}
	return out, err
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// Restore restores a server from a backup while no agent is running. The caller holds the data directory's lock.
func Restore(ctx context.Context, cfg config.Config, b *recovery.Backup, force bool) (api.RestoredServer, error) {
	log := slog.New(slog.DiscardHandler)
	opts, host := membership.Options{Config: cfg, Logger: log}, newMachine(cfg, log)
	local, err := recovery.Load(opts, host)
	if err != nil {
		return api.RestoredServer{}, err
	}
	out, err := local.RestoreServer(ctx, b, force)
	if err == nil && out.Leader == "" {
		_, err = recovery.Load(opts, host) // Loading again moves the restored files into place.
	}
	return out, err
}

// ResetRemoved implements server.Backups.
func (n *Node) ResetRemoved(ctx context.Context) (bool, error) {
	return n.local.Recovery.Reset(ctx, n.member())
}

// ResetNode implements server.Backups.
func (n *Node) ResetNode(context.Context) error {
	if p := n.current(); p != nil && p.HasRival() {
		return n.local.Recovery.Abandon(p.ClusterID())
	}
	return n.local.Recovery.ForceReset(n.member())
}

// member returns the node's cluster membership, or nil if the node does not hold its subnet yet.
func (n *Node) member() *membership.Member {
	if p := n.current(); p != nil {
		return p.Member.Member
	}
	return nil
}
