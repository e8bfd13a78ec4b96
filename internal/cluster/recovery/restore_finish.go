package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

const (
	// restoredFile is the file in the data directory that records that this server was restored from a backup.
	restoredFile = "restored.json"
	// restorePollInterval is how often a restored server checks whether all members have reported their subnets.
	restorePollInterval = 200 * time.Millisecond
)

// restoreRecord is the content of restoredFile.
type restoreRecord struct {
	Time time.Time `json:"time"`
	// Reclaiming is true until the reclaim that follows the restore has ended.
	Reclaiming bool `json:"reclaiming"`
	// Former are the addresses that the server had on its earlier machines.
	Former []string `json:"former,omitempty"`
	// NewID is true if the server is the successor of the backup's server, and so has an ID that no survivor knows.
	NewID bool `json:"newID,omitempty"`
	// Accepted is true once a survivor has connected to the successor.
	Accepted bool `json:"accepted,omitempty"`
	// Refusal says why a survivor has refused the successor before that. The restore has then failed for good.
	Refusal string `json:"refusal,omitempty"`
}

// restoreState holds the restoreRecord in memory. The zero value means that the node was never restored.
type restoreState struct {
	mu     sync.Mutex // guards what follows; held while the file is written
	record restoreRecord
	rival  uint64 // the highest generation seen from a competing recovery
}

func (r *restoreState) load(dir string) error {
	if err := atomicfile.ReadJSON(filepath.Join(dir, restoredFile), &r.record); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (r *restoreState) get() (restoreRecord, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.record, r.rival
}

// updateRestore changes the restoreRecord on disk and then in memory. It writes nothing if the record stays the same.
func (w *Watcher) updateRestore(change func(*restoreRecord)) error {
	w.restored.mu.Lock()
	defer w.restored.mu.Unlock()
	record := w.restored.record
	change(&record)
	if reflect.DeepEqual(record, w.restored.record) {
		return nil
	}
	if err := atomicfile.WriteJSON(w.member.Path(restoredFile), record); err != nil {
		return err
	}
	w.restored.record = record
	return nil
}

// noteRival checks whether this restored server needs a higher generation number in order to be newer than a peer. For
// example, a backup of generation 1 is restored as generation 2. If the cluster was recovered in the meantime, the peer
// already has a different generation 2. noteRival records the peer's number, so that finishRestore moves on to
// generation 3.
//
// noteRival reports whether a restore is in progress. It records nothing at other times.
func (w *Watcher) noteRival(theirs membership.Incarnation) (restoring bool) {
	if record, _ := w.restored.get(); !record.Reclaiming {
		return false
	}
	own := w.member.Incarnation()
	competes := theirs != own && own.Generation > 0 && theirs.Generation >= own.Generation
	plausible := theirs.Generation <= own.Generation+maxGenerationLead
	if competes && plausible {
		w.restored.mu.Lock()
		defer w.restored.mu.Unlock()
		w.restored.rival = max(w.restored.rival, theirs.Generation)
	}
	return true
}

// minReclaim is the minimum time that a restored server waits for nodes to report their subnets. Waiting only for the
// known members is not enough, because nodes may have joined after the backup was taken. To give those nodes time to
// connect, the value exceeds a follower's longest retry delay plus its dial timeout.
const minReclaim = 15 * time.Second

// finishRestore announces a restored server's address to the members, and waits for all of them to report their subnets
// and networks. It then ends the reclaim phase, so that new subnets can be allocated again. An operator can cut the
// wait short with `stellar cluster end-reclaim`.
func (w *Watcher) finishRestore(ctx context.Context) error {
	start := time.Now()
	if record, _ := w.restored.get(); !record.Reclaiming || !replica.AwaitCatchUp(ctx, w.member) {
		return nil
	}
	var dialling sync.WaitGroup
	defer dialling.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dialling.Go(func() {
		for chans.Sleep(ctx, restorePollInterval) {
			w.ask(ctx, w.unclaimed())
			chans.Sleep(ctx, askInterval)
		}
	})
	for chans.Sleep(ctx, restorePollInterval) {
		err := w.advanceRestore(ctx, time.Since(start) >= minReclaim)
		switch {
		case err != nil || w.member.Reclaiming():
		case w.hasLostSubnet():
			err = w.replaceLostSubnet(ctx)
		default:
			if err = w.updateRestore(func(r *restoreRecord) { r.Reclaiming = false }); err == nil {
				return nil
			}
		}
		if err != nil && ctx.Err() == nil {
			w.log.Warn("the restore is not finished, will retry", "err", err)
			chans.Sleep(ctx, askInterval)
		}
	}
	return nil
}

// advanceRestore performs at most one step of a restore:
//   - If a surviving node has a conflicting generation number (see noteRival), it moves the cluster to a higher one.
//   - Otherwise, if mayEnd is true and all nodes have reported their subnets, it ends the reclaim phase.
func (w *Watcher) advanceRestore(ctx context.Context, mayEnd bool) error {
	if !w.member.Leads() || w.member.Fenced() != nil {
		return nil
	}
	generation := w.member.Generation()
	if _, rival := w.restored.get(); rival >= generation {
		var snapshot bytes.Buffer
		if _, err := w.member.Store.SnapshotSave(ctx, &snapshot); err != nil {
			return err
		}
		if _, err := w.member.Store.SnapshotRestore(ctx, &snapshot, raftstore.RestoreOptions{Merge: generationAbove(rival, &generation)}); err != nil {
			return err
		}
		w.log.Info("a surviving node has a later generation than the backup: raised the generation", "theirs", rival, "generation", generation)
		return nil
	}
	if p := w.ReclaimProgress(); !mayEnd || !p.Active || !p.Complete() {
		return nil
	}
	if err := w.member.Ensure(ctx, ipam.EndReclaim{Generation: generation}); err != nil {
		return err
	}
	w.log.Info("all members have claimed their subnets: the restore is finished", "generation", generation)
	return nil
}

// unclaimed returns the addresses of the members that have yet to report their subnets after a restore. It omits
// members that cannot be dialled.
func (w *Watcher) unclaimed() map[ipam.NodeID]string {
	waiting, out := w.ReclaimProgress().Waiting, map[ipam.NodeID]string{}
	w.member.Store.View(func(s *ipam.State) {
		for _, name := range waiting {
			m, ok := s.NodeByName(name)
			f, _ := s.Facts(m.ID)
			dialable := m.Address != "" && !f.Hidden
			if ok && m.ID != w.id.ID && dialable {
				out[m.ID] = m.Address
			}
		}
	})
	return out
}

// checkRestore adds a status check while a restore is in progress. The check lists the nodes that have not answered
// yet. It also tells the operator how to reconnect them or finish without them.
func (w *Watcher) checkRestore(add membership.AddCheck) {
	record, _ := w.restored.get()
	if !record.Reclaiming {
		return
	}
	if record.Refusal != "" {
		add(cause.CheckRestore, api.Err, refusedRestore(w.id.Name, record.Refusal), refusedRestoreFix)
		return
	}
	if w.hasLostSubnet() && !w.member.Reclaiming() {
		add(cause.CheckRestore, api.Warn, "this node must change its subnet, and waits until its containers have stopped", "stop the containers that `stellar ps` lists")
		return
	}
	p := w.ReclaimProgress()
	var parts []string
	if waiting := slices.DeleteFunc(p.Waiting, func(name string) bool { return name == w.id.Name }); len(waiting) > 0 {
		parts = append(parts, "no answer yet from "+strings.Join(waiting, ", "))
	}
	if len(p.Unknown) > 0 {
		parts = append(parts, "no answer yet from "+strings.Join(p.Unknown, ", ")+", which joined after the backup")
	}
	if len(parts) > 0 {
		parts = append(parts, fmt.Sprintf("on each of these nodes that is running, type `stellar cluster join %s`, and upgrade Stellar there if that does not help", w.member.Advertised()))
	}
	parts = append(parts, p.Refused...)
	if p.ConflictFix != "" {
		parts = append(parts, p.ConflictFix)
	}
	if len(parts) == 0 {
		add(cause.CheckRestore, api.Warn, "all members have answered; waiting a few seconds for nodes that joined after the backup")
		return
	}
	add(cause.CheckRestore, api.Warn, strings.Join(parts, "; ")+"; to finish without them: stellar cluster end-reclaim")
}
