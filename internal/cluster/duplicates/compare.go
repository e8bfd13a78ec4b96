package duplicates

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// beginComparisons returns the nodes for which the caller must run resolve, each with the channel for that call.
func (d *Detector) beginComparisons() map[ipam.NodeID]chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	begun := map[ipam.NodeID]chan struct{}{}
	for id := range d.pending {
		if d.comparing[id] == nil {
			d.comparing[id] = make(chan struct{}, 1)
			begun[id] = d.comparing[id]
		}
	}
	return begun
}

// continueComparison returns the starts of a node that may still run. If nothing is left to compare, it ends the
// comparison and returns nil.
func (d *Detector) continueComparison(id ipam.NodeID) []peer.Sighting {
	d.mu.Lock()
	defer d.mu.Unlock()
	var starts []peer.Sighting
	if h := d.histories[id]; d.pending[id] || !h.isSettled() {
		starts = h.candidates()
	}
	delete(d.pending, id)
	if starts == nil {
		delete(d.comparing, id)
	}
	return starts
}

// resolve greets the starts of a node and reports its duplicates, until its history is settled or ctx ends. A signal on
// appeared ends the pause between two comparisons.
func (d *Detector) resolve(ctx context.Context, id ipam.NodeID, appeared <-chan struct{}) {
	for attempt := 0; ; attempt++ {
		starts := d.continueComparison(id)
		if starts == nil {
			return
		}
		// The starts are greeted one after the other, so that the answers of two running copies alternate.
		for _, s := range starts {
			if !d.isOwn(s) {
				d.revisit(ctx, s)
			}
		}
		d.mu.Lock()
		found := d.histories[id].duplicates()
		d.mu.Unlock()
		for _, duplicate := range found {
			d.report(ctx, duplicate)
		}
		select {
		case <-ctx.Done():
			return
		case <-appeared:
			attempt = 0
		case <-time.After(backoff.Delay(attempt, firstRetry, lastRetry)):
		}
	}
}

// revisit greets one start, and asks it for a proof that it runs beside a later start. An answer enters the history
// through Observe. A silent start is greeted again while a connection with it is open, because a copy that was only cut
// off for a moment would make no new handshake.
func (d *Detector) revisit(ctx context.Context, s peer.Sighting) {
	d.mu.Lock()
	h := d.histories[s.Node]
	later := h.laterThan(s)
	d.mu.Unlock()

	proof, err := d.member.Port.Revisit(ctx, s, later)
	failure := disconnected
	if err != nil && d.member.Port.Connected(s) {
		failure = silent
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if subject := h.find(later.Value); subject != nil && proof != "" {
		subject.proof = proof
	}
	greeted := h.find(s.Start.Value)
	notSightedSince := greeted != nil && greeted.Latest.Equal(s.Latest)
	if err != nil && notSightedSince {
		greeted.reachability = failure
	}
}

// report tells the later of two copies about the older copy. If the report is lost, the next comparison repeats it.
func (d *Detector) report(ctx context.Context, found duplicate) {
	later, older := found.later.Sighting, found.older
	if d.isOwn(later) {
		later.OlderCopy = older.Addresses
		d.Observe(later)
		return
	}
	log := d.member.Logger().With("node", later.Name, "stays", describe(older.Addresses), "fenced", describe(later.Addresses))
	log.Warn("two machines run with one identity: fencing the one whose agent started later")
	if err := d.member.Port.ReportCopy(ctx, later, older, found.later.proof); err != nil {
		log.Debug("the later copy has not confirmed the report", "err", err)
	}
}
