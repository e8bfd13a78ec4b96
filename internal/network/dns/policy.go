package dns

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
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
	if s.zone.hasOutboundNetwork(client, subnets) {
		return forwarded
	}
	switch {
	case s.own(client), slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(client) }):
		return forwarded
	case subnets != nil:
		return clusterOnly
	case s.zone.inDefault(client): // which cannot be internal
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

// hasOutboundNetwork reports whether a container in several networks is in one that has a
// forwarded subnet.
func (z *Zone) hasOutboundNetwork(client netip.Addr, forwarded []netip.Prefix) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	own := z.hosts.get(client).Networks
	return len(own) > 1 && slices.ContainsFunc(z.networks, func(n Network) bool {
		return slices.Contains(own, n.Name) && slices.ContainsFunc(forwarded, func(p netip.Prefix) bool { return n.Prefix.Contains(p.Addr()) })
	})
}

// resolversOf returns the resolvers that a client has chosen, and whether it has. The host reaches
// every network, so those in networks that the client does not see are left out.
func (z *Zone) resolversOf(client netip.Addr) (servers []netip.Addr, chosen bool) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for _, a := range z.hosts.get(client).Resolvers {
		if a == z.local.settings.Listen {
			continue
		}
		chosen = true
		if in := z.network(a).Name; in == "" || z.viewOf(client).source.sees(in) {
			servers = append(servers, a)
		}
	}
	return servers, chosen
}

// inDefault reports whether an address belongs to the default network.
func (z *Zone) inDefault(a netip.Addr) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.network(a).Name == ipam.DefaultNetwork
}

// needsUpstream reports whether the host's resolver could add to the answer.
func (a answer) needsUpstream() bool { return !a.ours || a.follow != "" || a.unsure }

// withoutUpstream completes the answer for a client for which outside names do not exist.
// NXDOMAIN is the one code on which glibc, musl and Go all go on to the next search domain
// at once. After REFUSED or SERVFAIL they retry, and wait for their other servers.
func (a answer) withoutUpstream() answer {
	if !a.ours || a.follow != "" {
		a.code = dns.RcodeNameError
	}
	return a
}
