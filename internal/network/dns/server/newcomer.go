package server

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// clientInterval is how often a delayed query checks whether its client has been added to the zone.
const clientInterval = 2 * time.Millisecond

// mustAwaitClient reports whether a query has to wait until the agent has added the querying container to the zone.
// Queries never wait while no agent is connected, because no update can arrive then.
func (s *Server) mustAwaitClient(q *query) bool {
	if q.local || s.feeds.Load() == 0 || s.own(q.client) {
		return false
	}
	return s.zone.AwaitsHost(q.client)
}

// awaitClient blocks until mustAwaitClient returns false or ctx ends.
func (s *Server) awaitClient(ctx context.Context, q *query) {
	for s.mustAwaitClient(q) && chans.Sleep(ctx, clientInterval) {
	}
}
