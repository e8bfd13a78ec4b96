// Package replica shows a node's copy of the replicated state together with its freshness. After a
// start the copy may be empty, or older than the files in which the node has saved what it applied.
package replica

import (
	"cmp"
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// View is the state for the duration of one Read.
type View struct {
	*ipam.State
	// CaughtUp: the state has all that the cluster had committed when this process started.
	CaughtUp bool
}

// Reader calls fn with a view. fn must not block or keep the state.
type Reader interface{ Read(fn func(View)) }

// Complete reports whether what the state lacks does not exist. A restored state lacks the nodes that
// joined after the backup, until the reclaim has ended.
func (v View) Complete() bool {
	_, reclaim := v.Generation()
	return v.CaughtUp && !reclaim
}

// Overrules reports whether the state takes the place of a copy that was saved at a position: it has
// caught up, belongs to another cluster, or is at least as new.
func (v View) Overrules(saved Position) bool {
	now := PositionOf(v.State)
	if saved.Life == 0 { // not every file records it
		now.Life = 0
	}
	otherCluster := now.Cluster != "" && saved.Cluster != "" && now.Cluster != saved.Cluster
	return v.CaughtUp || otherCluster || cmp.Or(now.CompareIncarnation(saved), cmp.Compare(now.Index, saved.Index)) >= 0
}

// Position identifies a replicated state. It is zero for an empty one.
type Position struct {
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
	Life       uint32 `json:"life"`
	Index      uint64 `json:"index"`
}

// PositionOf returns the position of a state.
func PositionOf(s *ipam.State) Position {
	c, ok := s.Cluster()
	if !ok {
		return Position{}
	}
	return Position{Cluster: c.ID, Generation: c.Generation, Life: c.Life, Index: s.Index()}
}

// CompareIncarnation orders two positions by the cluster's restores and recoveries.
func (p Position) CompareIncarnation(q Position) int {
	return cmp.Or(cmp.Compare(p.Generation, q.Generation), cmp.Compare(p.Life, q.Life))
}

const catchUpPoll = 20 * time.Millisecond

// AwaitCatchUp returns true when all later views have caught up, and false when ctx has ended.
func AwaitCatchUp(ctx context.Context, r Reader) (caughtUp bool) {
	for {
		if r.Read(func(v View) { caughtUp = v.CaughtUp }); caughtUp || !chans.Sleep(ctx, catchUpPoll) {
			return caughtUp
		}
	}
}
