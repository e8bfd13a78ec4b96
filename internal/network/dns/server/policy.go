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
	clusterOnly policy = iota // The client has only internal networks, or the settings omit its subnet.
	forwarded
	undecided // The settings come from an agent of protocol 0, which does not say which networks are internal.
)

const (
	// handoverTimeout bounds how long after an upgrade queries wait for the new agent's settings.
	handoverTimeout  = 3 * time.Second
	handoverInterval = 10 * time.Millisecond
)

// policyOf returns the forwarding policy for a client. It relies on the settings, because they change together with the
// list of subnets that may query the server. The zone is less reliable: it treats an address in a network that it does
// not know yet as part of the default network.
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
	case s.zone.InDefault(client): // the default network cannot be internal
		return forwarded
	}
	return undecided
}

// awaitPolicy returns the forwarding policy for a client. Just after an upgrade, it waits until the new agent's
// settings decide the policy or s.handoverEnd passes, so that the upgrade does not make queries fail.
func (s *Server) awaitPolicy(ctx context.Context, client netip.Addr) policy {
	for {
		p := s.policyOf(client)
		if p != undecided || ctx.Err() != nil || time.Now().After(s.handoverEnd) {
			return p
		}
		time.Sleep(handoverInterval)
	}
}
