package server

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

// clientInterval is how often a waiting query looks for its client's host.
const clientInterval = 2 * time.Millisecond

// mustAwaitClient reports whether a query has to wait for the client's own host. Without an agent
// none will come.
func (s *Server) mustAwaitClient(q *query) bool {
	if q.local || s.feeds.Load() == 0 || s.own(q.client) {
		return false
	}
	return s.zone.AwaitsHost(q.client)
}

// awaitClient blocks while mustAwaitClient.
func (s *Server) awaitClient(ctx context.Context, q *query) {
	for s.mustAwaitClient(q) && chans.Sleep(ctx, clientInterval) {
	}
}
