package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A node that was left out of a recovery rejoins automatically once the new leader accepts its claim. Its Raft log is
// obsolete, so the store is moved aside. The journal, identity, certificates and containers are kept.
//
// The steps are ordered so that a crash at any point is safe. After the claim is accepted, the node writes a marker
// file and restarts. Load then creates an empty store, the leader adds the node to Raft, and the node removes the
// marker.

// rejoinFile is a marker in the data directory that exists while a rejoin is in progress.
const rejoinFile = "return.json"

// rejoinInterval is the time between requests to be added to Raft.
const rejoinInterval = time.Second

// rejoinMarker is the content of rejoinFile.
type rejoinMarker struct {
	// Aside is the name of the directory to which the old store is moved.
	Aside string `json:"aside"`
	// Ask lists the nodes to ask for the current leader after the restart. It maps their IDs to their addresses.
	Ask map[ipam.NodeID]string `json:"ask"`
}

// rejoin starts to bring this node back after the cluster was recovered without it. It asks the peer c to register this
// node and its subnet again. The since argument identifies the recovery.
//
// If the operator also ran a separate recovery on this node, both sides have the same generation number. rejoin then
// does nothing, because neither state is clearly newer. The operator must choose which side to keep and recover it
// again.
func (w *Watcher) rejoin(ctx context.Context, c *peerapi.Client, since membership.Incarnation) {
	if w.lastIncarnation().Generation >= since.Generation {
		return
	}
	if _, err := os.Stat(w.member.Path(rejoinFile)); err == nil {
		return // A rejoin is already in progress.
	}
	a, err := w.claimFrom(ctx, c, false)
	switch {
	case err != nil:
		w.member.SetRejoinRefusal(err)
		w.log.Warn("the cluster refused this node's rejoin", "generation", since, "err", err)
		return
	case !a.Accepted:
		return // The contacted node is not the leader.
	}
	w.member.SetRejoinRefusal(nil)
	if w.member.Follows() {
		return // A follower receives the new state from a server.
	}
	aside, err := w.beginRejoin("raft.left-behind-", a.Leader, a.LeaderAddress)
	if err != nil {
		w.log.Warn("cannot start rejoining the cluster", "err", err)
		return
	}
	w.log.Warn("rejoining a cluster that was recovered without this node: setting the replicated state aside and reclaiming leases from the journal",
		"generation", since, "aside", aside)
	w.member.StartAnew()
}

// beginRejoin writes rejoinFile, so that this node enters Raft with an empty store after its next restart. The old
// store will be moved to a directory whose name is prefix plus a timestamp. beginRejoin returns that name.
func (w *Watcher) beginRejoin(prefix string, leader ipam.NodeID, address string) (aside string, err error) {
	aside = prefix + time.Now().UTC().Format("20060102T150405.000")
	ask := w.member.Others()
	ask[leader] = address
	return aside, atomicfile.WriteJSON(w.member.Path(rejoinFile), rejoinMarker{Aside: aside, Ask: ask})
}

// claimFrom sends this node's claim to c. If the answer redirects to the leader, it resends the claim there.
func (w *Watcher) claimFrom(ctx context.Context, c *peerapi.Client, empty bool) (peerapi.ClaimAnswer, error) {
	claim := w.ownClaim(empty)
	a, err := c.Claim(ctx, claim)
	redirected := !a.Accepted && a.Leader != "" && a.LeaderAddress != ""
	if err != nil || !redirected {
		return a, err
	}
	return w.member.Client(a.Leader, a.LeaderAddress).Claim(ctx, claim)
}

// readMarker returns nil if there is no marker.
func readMarker(path string) (*rejoinMarker, error) {
	var r rejoinMarker
	err := atomicfile.ReadJSON(path, &r)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case r.Aside == "" || r.Aside != filepath.Base(r.Aside):
		return nil, fmt.Errorf("%s: invalid directory name %q", path, r.Aside)
	}
	return &r, nil
}

// emptyForRejoin moves the store of a rejoining node aside and creates an empty store. It is safe to call again after a
// crash.
func (l *Local) emptyForRejoin() error {
	r, err := readMarker(l.self.Path(rejoinFile))
	if r == nil || err != nil {
		return err
	}
	dir := l.self.Config().DataDir
	aside := filepath.Join(dir, r.Aside)
	if _, err := os.Lstat(aside); errors.Is(err, fs.ErrNotExist) {
		l.saveHoldingsOfStore()
		if err := os.Rename(l.self.RaftDir(), aside); err != nil {
			return err
		}
		if err := atomicfile.SyncDir(dir); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	if there, err := raftstore.Initialized(l.self.RaftDir()); there || err != nil {
		return err
	}
	cfg := l.self.StoreConfig()
	cfg.Address = l.self.RaftAddress()
	return raftstore.InitJoin(context.Background(), cfg)
}

// awaitRejoin repeatedly asks the leader to add this node to Raft, until the node has received the state.
func (w *Watcher) awaitRejoin(ctx context.Context) error {
	r, err := readMarker(w.member.Path(rejoinFile))
	if r == nil || err != nil || w.member.Port == nil {
		return err
	}
	tick := time.NewTicker(rejoinInterval)
	defer tick.Stop()
	failedDials := 0 // consecutive failures of the leader to dial this node
	for w.member.Incarnation() == (membership.Incarnation{}) {
		for id, address := range r.Ask {
			if id == w.id.ID || address == "" {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, askTimeout)
			a, err := w.claimFrom(asking, w.member.Client(id, address), true)
			cancel()
			if !a.Accepted {
				w.log.Debug("not in raft yet", "asked", id.Short(), "err", err)
				continue
			}
			if a.Leader != id { // If the leader itself answered, keep the address that worked.
				address = a.LeaderAddress
			}
			leader := w.member.Client(a.Leader, address)
			failedDials++
			if !strings.HasPrefix(r.Aside, promotedPrefix) || !w.undialable(ctx, leader) {
				failedDials = 0
			}
			if failedDials == stepBackProbes && w.member.Incarnation() == (membership.Incarnation{}) {
				if err = w.stepBack(ctx, leader); err == nil {
					return nil
				}
				w.log.Warn("the leader cannot dial this node, and undoing the promotion failed, will retry", "err", err)
				failedDials = 0
			}
			break
		}
		if !chans.Wait(ctx, tick.C) {
			return nil
		}
	}
	w.member.Unfence()
	if err := os.Remove(w.member.Path(rejoinFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("finish rejoin: %w", err)
	}
	w.log.Info("back in the cluster", "generation", w.member.Incarnation())
	return nil
}
