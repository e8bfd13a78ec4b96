package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
)

// isPlain reports whether a container that has not started will get the answers of any client in
// its network. Docker's fallback names are known only at the attach.
func isPlain(h zone.Host, e Endpoint) bool {
	return e.Known && !e.Unusable && !e.Multihomed && dockerstate.PlainNamespace(e.Owner.Namespace) != dockerstate.Namespace &&
		h.Project == "" && len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) == 0
}

// pendingSince returns Update.Plain for a server that knows an earlier observation, which may be nil.
func (o *observation) pendingSince(earlier *observation) map[netip.Addr]bool {
	if earlier == nil {
		return o.pending
	}
	changed := map[netip.Addr]bool{}
	for a := range earlier.pending {
		if _, still := o.pending[a]; !still {
			changed[a] = false
		}
	}
	for a, plain := range o.pending {
		if was, had := earlier.pending[a]; !had || was != plain {
			changed[a] = plain
		}
	}
	return changed
}
