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
	id    string
	names []string
}

// SetFallback sets Host.FallbackNames of the container with this id, whose first address is addr.
func (a *Announcer) SetFallback(addr netip.Addr, id string, names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fallbacks[addr], a.dirty[addr] = fallback{id, names}, true
	a.Changed()
}

// fallbackNames returns FallbackNames for an endpoint's host: as set under any address of its
// container, or else as saved. The caller holds refreshing.
func (a *Announcer) fallbackNames(h Host, e Endpoint, siblings []Endpoint, set map[netip.Addr]fallback) []string {
	for _, own := range append([]Endpoint{e}, siblings...) {
		if f, ok := set[own.Addr]; ok && f.id == e.Owner.ID {
			return f.names
		}
	}
	if saved := a.saved[e.Addr]; saved.Owner == h.Owner {
		return saved.FallbackNames
	}
	return nil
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
