package server

import (
	"context"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	// nameTimeout is the longest time that a reverse lookup waits for the name of a new container.
	nameTimeout = time.Second
	// nameInterval is how often such a lookup checks whether the name has arrived.
	nameInterval = 5 * time.Millisecond
)

// mustAwaitName reports whether a reverse lookup has to wait for a name that may be on its way. Lookups never wait
// while no agent is connected, because no name can arrive then.
func (s *Server) mustAwaitName(a zone.Answer) bool { return a.Awaited.IsValid() && s.feeds.Load() > 0 }

// needsName is mustAwaitName for a query that has not been resolved yet.
func (s *Server) needsName(q *query) bool {
	question := q.msg.Question[0]
	return question.Qtype == dns.TypePTR && s.mustAwaitName(s.zone.Resolve(question, q.client))
}

// resolveAwaiting returns the zone's answer to a query, after a wait of up to nameTimeout if mustAwaitName demands it.
func (s *Server) resolveAwaiting(ctx context.Context, q *query) zone.Answer {
	a := s.zone.Resolve(q.msg.Question[0], q.client)
	if !s.mustAwaitName(a) {
		return a
	}
	ctx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	for s.zone.Host(a.Awaited).Name == "" && chans.Sleep(ctx, nameInterval) {
	}
	return s.zone.Resolve(q.msg.Question[0], q.client)
}
