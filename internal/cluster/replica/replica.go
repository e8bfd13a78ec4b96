// Package replica gives access to a node's copy of the replicated state, and reports whether that copy is current.
// After a start, the copy may be empty or older than other files that the node has saved.
//
// The package runs in the agent. All code is in replica.go.
package replica

import (
	"cmp"
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// View is the replicated state as passed to a Read callback. It is valid only during that call.
type View struct {
	*ipam.State
	// CaughtUp is true if the state includes everything that was committed before this process started.
	CaughtUp bool
}

// Reader provides access to the replicated state. The callback of Read must not block or retain the state.
type Reader interface{ Read(fn func(View)) }

// Complete reports whether callers may assume that an object missing from the state does not exist. That is not the
// case during a reclaim, because a restored state lacks the nodes that joined after the backup.
func (v View) Complete() bool {
	_, reclaim := v.Generation()
	return v.CaughtUp && !reclaim
}

// Overrules reports whether the replicated state takes precedence over data that was saved at the given position. It
// returns true in any of these cases:
//   - The replica has caught up.
//   - The saved data belongs to another cluster.
//   - The state is at least as new as the saved data.
func (v View) Overrules(saved Position) bool {
	now := PositionOf(v.State)
	if saved.Life == 0 { // Some files do not record Life.
		now.Life = 0
	}
	otherCluster := now.Cluster != "" && saved.Cluster != "" && now.Cluster != saved.Cluster
	return v.CaughtUp || otherCluster || cmp.Or(now.CompareIncarnation(saved), cmp.Compare(now.Index, saved.Index)) >= 0
}

// Position identifies a version of the replicated state. An empty state has the zero Position.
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

// CompareIncarnation compares two positions by Generation and then by Life, ignoring the log index.
func (p Position) CompareIncarnation(q Position) int {
	return cmp.Or(cmp.Compare(p.Generation, q.Generation), cmp.Compare(p.Life, q.Life))
}

const catchUpPoll = 20 * time.Millisecond

// AwaitCatchUp blocks until the replica has caught up, and returns true. It returns false if ctx ends first.
func AwaitCatchUp(ctx context.Context, r Reader) (caughtUp bool) {
	for {
		r.Read(func(v View) { caughtUp = v.CaughtUp })
		if caughtUp || !chans.Sleep(ctx, catchUpPoll) {
			return caughtUp
		}
	}
}
