package server

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

// policy says whether a client's queries may go to the host's resolver.
type policy int

const (
	// clusterOnly means that the client may resolve only the cluster's names. Either all its networks are internal (cut
	// off from the outside), or the server's settings do not list its subnet.
	clusterOnly policy = iota
	forwarded
	// undecided means that the server cannot tell yet. Its settings come from an old agent (control.Protocol 0), which
	// does not send the list of subnets that may use the host's resolver.
	undecided
)

const (
	// handoverTimeout is the period after an upgrade during which a query may wait for the new agent's settings.
	handoverTimeout  = 3 * time.Second
	handoverInterval = 10 * time.Millisecond
)

// policyOf decides whether a client's queries may go to the host's resolver.
func (s *Server) policyOf(client netip.Addr) policy {
	// Base the decision on Settings.Forwarded, because that list is always current. The update that gives a new subnet
	// access to the server also carries the new list. The zone alone is not enough, because it can lag behind and
	// mistake a new network for the default network.
	subnets := s.settings.Load().Forwarded
	if s.zone.HasOutboundNetwork(client, subnets) {
		return forwarded
	}
	switch {
	case s.own(client), slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(client) }):
		return forwarded
	case subnets != nil:
		return clusterOnly
	case s.zone.InDefault(client): // the default network is always allowed to resolve external names
		return forwarded
	}
	return undecided
}

// awaitPolicy returns the forwarding policy for a client. After an upgrade, the policy may be undecided until the new
// agent sends its settings. Rather than fail the query, awaitPolicy waits for these settings until s.handoverEnd.
func (s *Server) awaitPolicy(ctx context.Context, client netip.Addr) policy {
	for {
		p := s.policyOf(client)
		if p != undecided || ctx.Err() != nil || time.Now().After(s.handoverEnd) {
			return p
		}
		time.Sleep(handoverInterval)
	}
}
