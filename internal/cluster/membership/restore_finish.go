package membership

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// minReclaim lets nodes that joined after the backup dial in, of which no member of the backup may
// know. It exceeds a follower's longest pause between two dials plus its dial timeout.
const minReclaim = 15 * time.Second

// finishRestore tells the members where the restored server is, and ends reclaim when all of them
// have claimed what they hold. It returns when reclaim has ended, also by command.
func (n *Member) finishRestore(ctx context.Context) error {
	if record, _ := n.restored.get(); !record.Reclaiming {
		return nil
	}
	var dialling sync.WaitGroup
	defer dialling.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dialling.Go(func() {
		for sleep(ctx, restorePollInterval) {
			if n.CaughtUp() {
				n.ask(ctx, n.unclaimed())
				sleep(ctx, askEvery)
			}
		}
	})
	for start := time.Now(); sleep(ctx, restorePollInterval); {
		if !n.CaughtUp() {
			continue
		}
		err := n.advanceRestore(ctx, time.Since(start) >= minReclaim)
		if err == nil && !n.Reclaiming() {
			if err = n.markRestoreFinished(); err == nil {
				return nil
			}
		}
		if err != nil && ctx.Err() == nil {
			n.log.Warn("the restore is not finished, will retry", "err", err)
			sleep(ctx, askEvery)
		}
	}
	return nil
}

// advanceRestore overtakes a rival generation, or, if mayEnd, ends a complete reclaim.
func (n *Member) advanceRestore(ctx context.Context, mayEnd bool) error {
	if n.Store.Stats().State != "leader" {
		return nil
	}
	generation := n.Generation()
	if _, rival := n.restored.get(); rival >= generation {
		var snapshot bytes.Buffer
		if _, err := n.Store.SnapshotSave(ctx, &snapshot); err != nil {
			return err
		}
		if _, err := n.Store.SnapshotRestore(ctx, &snapshot, raftstore.RestoreOptions{Merge: generationAbove(rival, &generation)}); err != nil {
			return err
		}
		n.log.Info("a survivor is of a later recovery than the backup: raised the generation", "theirs", rival, "generation", generation)
		return nil
	}
	if p := n.ReclaimProgress(); !mayEnd || !p.Active || !p.Complete() {
		return nil
	}
	if err := n.ensure(ctx, ipam.EndReclaim{Generation: generation}); err != nil {
		return err
	}
	n.log.Info("all members have claimed what they hold: the restore is finished", "generation", generation)
	return nil
}

func (n *Member) markRestoreFinished() error {
	record, _ := n.restored.get()
	record.Reclaiming = false
	if err := atomicfile.WriteJSON(filepath.Join(n.opts.Config.DataDir, restoredFile), record); err != nil {
		return err
	}
	n.restored.mu.Lock()
	defer n.restored.mu.Unlock()
	n.restored.record = record
	return nil
}

// unclaimed returns the addresses of the members that have not claimed yet and can be dialled.
func (n *Member) unclaimed() map[ipam.NodeID]string {
	waiting, out := n.ReclaimProgress().Waiting, map[ipam.NodeID]string{}
	n.Store.View(func(s *ipam.State) {
		for _, name := range waiting {
			m, ok := s.NodeByName(name)
			if f, _ := s.Facts(m.ID); ok && m.ID != n.id.ID && m.Address != "" && !f.Hidden {
				out[m.ID] = m.Address
			}
		}
	})
	return out
}

// checkRestore says whom a restored server waits for, and what to type.
func (n *Member) checkRestore(add addCheck) {
	if record, _ := n.restored.get(); !record.Reclaiming {
		return
	}
	p := n.ReclaimProgress()
	var parts []string
	if waiting := slices.DeleteFunc(p.Waiting, func(name string) bool { return name == n.id.Name }); len(waiting) > 0 {
		parts = append(parts, "no answer yet from "+strings.Join(waiting, ", "))
	}
	if len(p.Unknown) > 0 {
		parts = append(parts, "no answer yet from "+strings.Join(p.Unknown, ", ")+", which joined after the backup")
	}
	if len(parts) > 0 {
		parts = append(parts, fmt.Sprintf("on each that runs, type `stellar cluster join %s`", n.advertised()))
	}
	parts = append(parts, p.Refused...)
	if len(parts) == 0 {
		add(RestoreCheck, api.Warn, "all members have answered; waiting a few seconds for nodes that joined after the backup")
		return
	}
	add(RestoreCheck, api.Warn, strings.Join(parts, "; ")+"; to finish without them: stellar cluster end-reclaim")
}
