package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/raftstore"
)

// Recover makes a stopped node the only voter of a new generation, which hands out no subnet until the
// operator ends the reclaim. The node must have been a voter or a standby, and the caller holds the data
// directory's lock. dryRun changes nothing. Recover may be killed and called again.
func Recover(ctx context.Context, c config.Config, dryRun bool) (api.Recovery, error) {
	n, err := stopped(c)
	if err == nil {
		err = n.canLead()
	}
	if err != nil {
		return api.Recovery{}, err
	}
	cfg := n.self.StoreConfig()
	if dryRun {
		found, err := raftstore.Examine(cfg)
		return n.describeRecovery(found), recoverError(err)
	}
	if !n.self.Advertised().IsValid() {
		return api.Recovery{}, api.Errorf(api.CodeConflict, "this host has no address that other nodes can dial").WithHint(api.HintRepeat("--advertise IP:9640"))
	}
	cfg.Address = n.self.RaftAddress()
	var generation uint64
	done, err := raftstore.Recover(ctx, cfg, raftstore.RecoverOptions{Merge: generationAbove(0, &generation)})
	if err != nil {
		return api.Recovery{}, recoverError(err)
	}
	out := n.describeRecovery(done.Survivor)
	out.Generation, out.Backup, out.Done = generation, done.Backup, true
	return out, nil
}

// canLead refuses a follower, which has no Raft log, and a node without the CA's key, which could
// admit no node and renew no certificate.
func (l *Local) canLead() error {
	follows, err := raftstore.Follows(l.self.RaftDir())
	if follows && err == nil {
		return api.Errorf(api.CodeConflict, "node %s follows a server and has no Raft log to recover", l.self.Identity().Name).
			WithHint("recover a voting server instead, and this node rejoins automatically; if no server is left, restore one " +
				hint.AsRoot("stellar cluster restore FILE").On("a fresh machine").String())
	}
	if err != nil {
		return recoverError(err)
	}
	tls, err := l.self.OpenTLS()
	if err != nil {
		return recoverError(err)
	}
	switch _, err := tls.CA(); {
	case errors.Is(err, pki.ErrNoCA):
		return api.Errorf(api.CodeConflict, "node %s cannot take over: %w, which new nodes need to join", l.self.Identity().Name, err).
			WithHint("recover a former voter instead; if none is left, on a fresh machine: " + hint.AsRoot("stellar cluster restore FILE").Elsewhere().Quoted())
	default:
		return recoverError(err)
	}
}

// stopped loads a data directory, and refuses one without a store.
func stopped(c config.Config) (*Local, error) {
	dir := c.DataDir
	there, err := raftstore.Initialized(filepath.Join(dir, "raft"))
	if err != nil {
		return nil, recoverError(err)
	}
	if !there {
		return nil, api.Errorf(api.CodeNotFound, "%s contains no cluster state", dir).WithHint("give the node's data directory with --data-dir")
	}
	return Load(membership.Options{Config: c, Logger: slog.New(slog.DiscardHandler)}, nil)
}

func (l *Local) describeRecovery(s raftstore.Survivor) api.Recovery {
	return api.Recovery{
		Cluster: s.Cluster, Node: l.self.Identity().Name, Term: s.LastTerm, Index: s.LastIndex,
		Servers: s.Servers, Voters: s.Voters, Generation: s.Generation,
	}
}

// recoverError translates an error of the store for the API.
func recoverError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftstore.ErrLocked):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("stop this node's agent first: " + hint.Stop(hint.Agent).Quoted())
	case errors.Is(err, raftstore.ErrNotFound):
		return api.Errorf(api.CodeNotFound, "%w", err)
	case errors.Is(err, raftstore.ErrForeign), errors.Is(err, raftstore.ErrVersion), errors.Is(err, raftstore.ErrRefused):
		return api.Errorf(api.CodeConflict, "%w", err)
	case errors.Is(err, raftstore.ErrCorrupt):
		return api.Errorf(api.CodeUnhealthy, "%w", err).WithHint("recover another survivor, or restore a backup: " + hint.AsRoot("stellar cluster restore FILE").String())
	}
	return fmt.Errorf("recover: %w", err)
}
