package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/network/dns/zone"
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
func (a *Announcer) withFallback(h zone.Host, e Endpoint, siblings []Endpoint, set map[netip.Addr]fallback) zone.Host {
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
