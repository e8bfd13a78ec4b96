package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/network/dns/zone"
)

// A container on a user-defined Docker network has Docker's embedded resolver as its second name server. The container falls
// back to that resolver after REFUSED, but not after NXDOMAIN. Stellar's server therefore answers REFUSED for external
// names. It also refuses the names that Docker knows, so that they never resolve to an unrelated Stellar container.

// fallback holds the arguments of a SetFallback call.
type fallback struct {
	id        string
	names     []string
	resolvers []netip.Addr
}

// SetFallback sets Host.FallbackNames for the container with the given ID and first address. It also sets Host.Resolvers,
// unless the container's labels specify resolvers.
func (a *Announcer) SetFallback(addr netip.Addr, id string, names []string, resolvers ...netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fallbacks[addr], a.dirty[addr] = fallback{id, names, resolvers}, true
	a.Changed()
}

// withFallback returns h with the names and resolvers that SetFallback recorded for the container. If there are none, it
// uses the values from the saved zone. The caller holds a.refreshing.
func (a *Announcer) withFallback(h zone.Host, e Endpoint, siblings []Endpoint, set map[netip.Addr]fallback) zone.Host {
	var f fallback
	if saved := a.saved[e.Addr]; saved.Owner == h.Owner {
		if f.names = saved.FallbackNames; !e.Known { // Once the labels are known, the saved resolvers may be stale.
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
