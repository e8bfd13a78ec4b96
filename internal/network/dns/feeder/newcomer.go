package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
)

// isPlain reports whether a container that has not started yet will get the same DNS answers as any other client in its
// network. A Docker container never qualifies, because its fallback names are unknown until it is attached.
func isPlain(h zone.Host, e Endpoint) bool {
	if !e.Known || e.Unusable || e.Multihomed {
		return false
	}
	isDocker := dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace
	hasDNSSettings := len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) > 0
	return !isDocker && h.Project == "" && !hasDNSSettings
}

// pendingSince returns the entries of o.pending that changed since the earlier observation, for use as Update.Plain. A
// removed entry maps to false. If earlier is nil, all entries are returned.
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
