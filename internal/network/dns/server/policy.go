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
	clusterOnly policy = iota // all its networks are internal, or the agent has not named its subnet
	forwarded
	undecided // settings of protocol 0 do not say whether its network is internal
)

const (
	// handoverTimeout bounds how long after an upgrade queries wait for the new agent's settings.
	handoverTimeout  = 3 * time.Second
	handoverInterval = 10 * time.Millisecond
)

// policyOf decides by the settings, not by the zone: they change together with the admitted
// subnets, while the zone takes an address of a network that it lacks for one of default.
func (s *Server) policyOf(client netip.Addr) policy {
	subnets := s.settings.Load().Forwarded
	if s.zone.HasOutboundNetwork(client, subnets) {
		return forwarded
	}
	switch {
	case s.own(client), slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(client) }):
		return forwarded
	case subnets != nil:
		return clusterOnly
	case s.zone.InDefault(client): // which cannot be internal
		return forwarded
	}
	return undecided
}

// awaitPolicy is policyOf, but blocks during a handover while the policy is undecided, so that
// an upgrade fails no query.
func (s *Server) awaitPolicy(ctx context.Context, client netip.Addr) policy {
	for {
		p := s.policyOf(client)
		if p != undecided || ctx.Err() != nil || time.Now().After(s.handoverEnd) {
			return p
		}
		time.Sleep(handoverInterval)
	}
}
