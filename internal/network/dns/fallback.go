package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// A container on a user-defined network of Docker has Docker's embedded resolver as its second name
// server. Resolvers ask it after REFUSED, but not after NXDOMAIN. So this server refuses what it
// would otherwise forward, and the names that Docker has: those must not lead to a container of
// Stellar that happens to have the same name.

// fallback is one call of SetFallback.
type fallback struct {
	id        string
	names     []string
	resolvers []netip.Addr
}

// SetFallback sets Host.FallbackNames of the container with this id, whose first address is addr. resolvers are its
// Host.Resolvers, unless a label names others.
func (a *Announcer) SetFallback(addr netip.Addr, id string, names []string, resolvers ...netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fallbacks[addr], a.dirty[addr] = fallback{id, names, resolvers}, true
	a.Changed()
}

// withFallback returns an endpoint's host with what was set under any address of its container, or else
// with what was saved. The caller holds refreshing.
func (a *Announcer) withFallback(h Host, e Endpoint, siblings []Endpoint, set map[netip.Addr]fallback) Host {
	var f fallback
	if saved := a.saved[e.Addr]; saved.Owner == h.Owner {
		if f.names = saved.FallbackNames; !e.Known { // else they may be those of a label that is gone
			f.resolvers = saved.Resolvers
		}
	}
	for _, own := range append([]Endpoint{e}, siblings...) {
		if have, ok := set[own.Addr]; ok && have.id == e.Owner.ID {
			f = have
			break
		}
	}
	if h.FallbackNames = f.names; e.Resolvers == "" && len(f.resolvers) > 0 {
		h.Resolvers = f.resolvers
	}
	return h
}

// leftToFallback reports whether the client's second name server has to answer instead of a.
func (z *Zone) leftToFallback(q *query, a answer) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	names := z.hosts.get(q.client).FallbackNames
	if len(names) == 0 || q.local {
		return false
	}
	// After Docker's NXDOMAIN for a stopped container, the resolver appends its search domain.
	name := strings.TrimSuffix(strings.ToLower(q.msg.Question[0].Name), "."+Domain)
	return !a.ours || slices.Contains(names, strings.TrimSuffix(name, "."))
}

func (q *query) refused() []byte { return q.pack(q.reply(answer{code: dns.RcodeRefused})) }
