package zone

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// HasOutboundNetwork reports whether the client is in several networks, and at least one of them may resolve external
// names. The argument forwarded lists the subnets with that permission.
//
// The result is always false for a client with a single network. The caller can decide that case from the client's
// address alone.
func (z *Zone) HasOutboundNetwork(client netip.Addr, forwarded []netip.Prefix) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	own := z.hosts.get(client).Networks
	if len(own) <= 1 {
		return false
	}
	return slices.ContainsFunc(z.networks, func(n Network) bool {
		inNetwork := func(p netip.Prefix) bool { return n.Prefix.Contains(p.Addr()) }
		return slices.Contains(own, n.Name) && slices.ContainsFunc(forwarded, inNetwork)
	})
}

// ResolversOf returns the custom DNS servers that are configured for the client. Servers in networks that the client
// may not access are filtered out. The boolean reports whether the client had custom servers before this filtering.
func (z *Zone) ResolversOf(client netip.Addr) (servers []netip.Addr, chosen bool) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	for _, a := range z.hosts.get(client).Resolvers {
		if a == z.local.settings.Listen {
			continue
		}
		chosen = true
		// Queries are forwarded from the host, which reaches every network. Without this check, a client could bypass
		// network isolation.
		if in := z.network(a).Name; in == "" || z.viewOf(client).source.sees(in) {
			servers = append(servers, a)
		}
	}
	return servers, chosen
}

// InDefault reports whether an address belongs to the default network.
func (z *Zone) InDefault(a netip.Addr) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.network(a).Name == ipam.DefaultNetwork
}

// NeedsUpstream reports whether the host's resolver could add to the answer.
func (a Answer) NeedsUpstream() bool { return !a.Ours || a.Follow != "" || a.Unsure }

// WithoutUpstream returns the answer for a client that may not resolve external names: such a name gets NXDOMAIN. Only
// NXDOMAIN makes glibc, musl and Go all try the next search domain immediately. After REFUSED or SERVFAIL, these
// resolvers retry and wait for their other servers. An overridden name exists, and gets an empty answer.
func (a Answer) WithoutUpstream() Answer {
	if a.OverridesOtherTypes {
		return Answer{Ours: true, Override: true}
	}
	if !a.Ours || a.Follow != "" {
		a.Code = dns.RcodeNameError
	}
	return a
}
