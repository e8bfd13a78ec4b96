package server

import (
	"net/netip"
	"slices"
)

// mayForward reports whether a client's queries may go to the host's resolver. Otherwise the client resolves only the
// cluster's names: either all its networks are internal, or the server's settings do not list its subnet.
func (s *Server) mayForward(client netip.Addr) bool {
	// Base the decision on Settings.Forwarded, because that list is always current. The update that gives a new subnet
	// access to the server also carries the new list. The zone alone is not enough, because it can lag behind and
	// mistake a new network for the default network.
	subnets := s.settings.Load().Forwarded
	switch {
	case s.own(client), s.zone.HasOutboundNetwork(client, subnets):
		return true
	case subnets == nil: // The default network is never internal.
		return s.zone.InDefault(client)
	}
	return slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(client) })
}
