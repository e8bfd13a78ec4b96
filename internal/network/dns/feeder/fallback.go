package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/directory"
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

// SetFallback records the names that a container should resolve through its second name server, Docker's embedded
// resolver. id is the container's ID, and addr is its address in its first network.
//
// The optional resolvers answer the container's queries for external names. They are ignored if the container's labels
// specify resolvers.
func (a *Announcer) SetFallback(addr netip.Addr, id string, names []string, resolvers ...netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fallbacks[addr], a.dirty[addr] = fallback{id, names, resolvers}, true
	a.Changed()
}

// withFallback returns h with the settings that SetFallback recorded for the container: the names to leave to Docker's
// resolver, and the resolvers for external names. Until SetFallback is called for the container, as after an agent
// restart, these settings come from the saved zone. The caller holds a.refreshing.
func (a *Announcer) withFallback(h zone.Host, e directory.Lease, siblings []directory.Lease, set map[netip.Addr]fallback) zone.Host {
	var f fallback
	if saved := a.saved[e.Addr]; saved.Owner == h.Owner {
		f.names = saved.FallbackNames
		if !e.Known { // Once the labels are known, the saved resolvers may be stale.
			f.resolvers = saved.Resolvers
		}
	}
	for _, own := range append([]directory.Lease{e}, siblings...) {
		if have, ok := set[own.Addr]; ok && have.id == e.Owner.ID {
			f = have
			break
		}
	}
	h.FallbackNames = f.names
	if e.Resolvers == "" && len(f.resolvers) > 0 {
		h.Resolvers = f.resolvers
	}
	return h
}
