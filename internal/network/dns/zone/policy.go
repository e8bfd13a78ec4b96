package zone

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// HasOutboundNetwork reports whether a client with several networks may resolve external names through at least one of
// its networks. The parameter forwarded lists the subnets that may resolve external names. The result is always false
// for a client with a single network.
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

// ResolversOf returns the client's custom upstream resolvers, except resolvers in networks that the client may not
// access. The server forwards queries from the host, which reaches every network, so using such a resolver would bypass
// network isolation. The result chosen is true if the client has custom resolvers, even if none is returned.
func (z *Zone) ResolversOf(client netip.Addr) (servers []netip.Addr, chosen bool) {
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
// resolvers retry and wait for their other servers.
func (a Answer) WithoutUpstream() Answer {
	if !a.Ours || a.Follow != "" {
		a.Code = dns.RcodeNameError
	}
	return a
}
