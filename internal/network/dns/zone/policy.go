package zone

import (
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
)

// HasOutboundNetwork reports whether a container in several networks is in one that has a
// forwarded subnet.
func (z *Zone) HasOutboundNetwork(client netip.Addr, forwarded []netip.Prefix) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	own := z.hosts.get(client).Networks
	return len(own) > 1 && slices.ContainsFunc(z.networks, func(n Network) bool {
		return slices.Contains(own, n.Name) && slices.ContainsFunc(forwarded, func(p netip.Prefix) bool { return n.Prefix.Contains(p.Addr()) })
	})
}

// ResolversOf returns the resolvers that a client has chosen, and whether it has. The host reaches
// every network, so those in networks that the client does not see are left out.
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

// WithoutUpstream completes the answer for a client for which outside names do not exist.
// NXDOMAIN is the one code on which glibc, musl and Go all go on to the next search domain
// at once. After REFUSED or SERVFAIL they retry, and wait for their other servers.
func (a Answer) WithoutUpstream() Answer {
	if !a.Ours || a.Follow != "" {
		a.Code = dns.RcodeNameError
	}
	return a
}
