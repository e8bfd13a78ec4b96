package duplicates

import (
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// hasSeveralStarts reports whether more than one agent may run as the node. The caller holds d.mu.
func (d *Detector) hasSeveralStarts(id ipam.NodeID) bool {
	if id == d.self {
		return len(d.starts[id]) > 0
	}
	return len(d.starts[id]) > 1
}

// beginComparisons returns the nodes for which the caller must run resolve, each with the channel for that call.
func (d *Detector) beginComparisons() map[ipam.NodeID]chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	begun := map[ipam.NodeID]chan struct{}{}
	for id := range d.starts {
		if d.hasSeveralStarts(id) && d.comparing[id] == nil {
			d.comparing[id] = make(chan struct{}, 1)
			begun[id] = d.comparing[id]
		}
	}
	return begun
}

// continueComparison returns the starts of a node that has several. Otherwise it ends the comparison and returns nil.
func (d *Detector) continueComparison(id ipam.NodeID) []peer.Sighting {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.hasSeveralStarts(id) {
		delete(d.comparing, id)
		return nil
	}
	return slices.Clone(d.starts[id])
}

// resolve compares the starts of a node until at most one is left, or until ctx ends. A signal on newStart ends the
// pause between two comparisons.
func (d *Detector) resolve(ctx context.Context, id ipam.NodeID, newStart <-chan struct{}) {
	for attempt := 0; ; attempt++ {
		starts := d.continueComparison(id)
		if starts == nil {
			return
		}
		running := d.running(ctx, starts)
		for _, s := range running {
			if older, found := olderCopy(s, running); found {
				d.report(ctx, s, older)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-newStart:
			attempt = 0
		case <-time.After(backoff.Delay(attempt, firstRetry, lastRetry)):
		}
	}
}

// running returns the node's starts that answer. It leaves the newest start out if no other start answers, so an
// ordinary restart costs one handshake.
func (d *Detector) running(ctx context.Context, starts []peer.Sighting) []peer.Sighting {
	if starts[0].Node == d.self {
		return append(d.revisit(ctx, starts), d.member.Port.OwnSighting())
	}
	newest := len(starts) - 1
	running := d.revisit(ctx, starts[:newest])
	if len(running) == 0 {
		return nil
	}
	return append(running, d.revisit(ctx, starts[newest:])...)
}

// revisit greets the starts concurrently, and returns the starts that answer. It forgets a silent start, unless a connection
// with that start is still open: a copy that was only cut off for a moment would make no new handshake.
func (d *Detector) revisit(ctx context.Context, starts []peer.Sighting) (answered []peer.Sighting) {
	var mu sync.Mutex // guards answered
	var calls sync.WaitGroup
	for _, s := range starts {
		calls.Go(func() {
			fresh, err := d.member.Port.Revisit(ctx, s)
			switch {
			case err == nil:
				mu.Lock()
				defer mu.Unlock()
				answered = append(answered, fresh)
			case !d.member.Port.Connected(s):
				d.forget(s)
			}
		})
	}
	calls.Wait()
	return answered
}

func (d *Detector) forget(s peer.Sighting) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.starts[s.Node] = slices.DeleteFunc(d.starts[s.Node], sameStart(s))
}

// olderCopy returns a running start that has run longer than s.
//
// Only starts of the same known generation are copies. A server that was restored or recovered on another machine has
// its original's identity too, and there package recovery lets the later generation win.
func olderCopy(s peer.Sighting, running []peer.Sighting) (older peer.Sighting, found bool) {
	for _, other := range running {
		sameGeneration := s.Generation != 0 && other.Generation == s.Generation
		if sameGeneration && other.Start.Before(s.Start) {
			return other, true
		}
	}
	return peer.Sighting{}, false
}

// report tells the later of two running copies about the older copy. If the report is lost, the later copy still answers
// in the next comparison.
func (d *Detector) report(ctx context.Context, later, older peer.Sighting) {
	if later.Start.Value == d.member.Start().Value {
		later.OlderCopy = older.Addresses
		d.Observe(later)
		return
	}
	log := d.member.Logger().With("node", later.Name, "stays", describe(older.Addresses), "fenced", describe(later.Addresses))
	log.Warn("two machines run with one identity: fencing the one whose agent started later")
	if err := d.member.Port.ReportCopy(ctx, later, older); err != nil {
		log.Debug("the later copy has not confirmed the report", "err", err)
	}
}
