package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/raftstore"
)

// Recover makes a stopped node the only voter of a new generation, which hands out no subnet until the
// operator ends the reclaim. The node must have been a voter or a standby, and the caller holds the data
// directory's lock. A dry run and a refusal change nothing. Recover may be killed and called again.
func Recover(ctx context.Context, c config.Config, dryRun bool) (api.Recovery, error) {
	self, err := stopped(c)
	if err == nil {
		err = canLead(self)
	}
	if err != nil {
		return api.Recovery{}, err
	}
	cfg := self.StoreConfig()
	found, err := raftstore.Examine(cfg) // raftstore.Recover writes to a store before it finds damage.
	if dryRun || err != nil {
		return describeRecovery(self, found), recoverError(err)
	}
	if !self.Advertised().IsValid() {
		return api.Recovery{}, api.Errorf(api.CodeConflict, "this host has no address that other nodes can dial").WithHint(api.HintRepeat("--advertise IP:9640"))
	}
	cfg.Address = self.RaftAddress()
	var generation uint64
	done, err := raftstore.Recover(ctx, cfg, raftstore.RecoverOptions{Merge: generationAbove(0, &generation)})
	if err != nil {
		return api.Recovery{}, recoverError(err)
	}
	out := describeRecovery(self, done.Survivor)
	out.Generation, out.Backup, out.Done = generation, done.Backup, true
	return out, nil
}

// canLead refuses a follower, which has no Raft log, and a node without the CA's key, which could
// admit no node and renew no certificate.
func canLead(self *membership.Self) error {
	follows, err := raftstore.Follows(self.RaftDir())
	if follows && err == nil {
		return api.Errorf(api.CodeConflict, "node %s follows a control node and has no Raft log to recover", self.Identity().Name).
			WithHint("recover a voting control node instead, and this node rejoins automatically; if no control node is left, restore one " +
				hint.AsRoot("stellar cluster restore FILE").On("a fresh machine").String())
	}
	if err != nil {
		return recoverError(err)
	}
	_, err = pki.ReadCA(self.Path(membership.TLSDir))
	if errors.Is(err, pki.ErrNoCA) {
		return api.Errorf(api.CodeConflict, "node %s cannot take over: %w, which new nodes need to join", self.Identity().Name, err).
			WithHint("recover a former voter instead; if none is left, on a fresh machine: " + hint.AsRoot("stellar cluster restore FILE").Elsewhere().Quoted())
	}
	return recoverError(err)
}

// stopped reads a data directory without changing it. It refuses one without a store, and one whose store the agent
// will replace at its next start.
func stopped(c config.Config) (*membership.Self, error) {
	self, err := membership.Look(c)
	if err != nil {
		return nil, err
	}
	replaced, err := replacesStore(self)
	if err != nil {
		return nil, recoverError(err)
	}
	if replaced {
		return nil, api.Errorf(api.CodeConflict, "this node has begun to replace its store, for a restore or to rejoin its cluster").
			WithHint("let the agent finish that: " + hint.Start(hint.Agent).Quoted())
	}
	there, err := raftstore.Initialized(self.RaftDir())
	if err != nil || there {
		return self, recoverError(err)
	}
	if damage := self.Identity().Damaged; damage != nil {
		return nil, recoverError(fmt.Errorf("%w, and was set aside as raft.damaged-%s", raftstore.ErrCorrupt, damage.Suffix))
	}
	return nil, api.Errorf(api.CodeNotFound, "%s contains no cluster state", c.DataDir).WithHint("give the node's data directory with --data-dir")
}

// replacesStore reports whether Load would install a restored store, or move the store aside for a rejoin.
func replacesStore(self *membership.Self) (bool, error) {
	exists := func(name string) bool {
		_, err := os.Lstat(self.Path(name))
		return err == nil
	}
	rejoin, err := readMarker(self.Path(rejoinFile))
	return exists(stagedDir) || rejoin != nil && !exists(rejoin.Aside), err
}

func describeRecovery(self *membership.Self, s raftstore.Survivor) api.Recovery {
	return api.Recovery{
		Cluster: s.Cluster, Node: self.Identity().Name, Term: s.LastTerm, Index: s.LastIndex,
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
