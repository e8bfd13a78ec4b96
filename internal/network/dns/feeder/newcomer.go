package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
)

// isPlain reports whether the DNS server can answer a new container's queries before the container is in the zone. That
// is possible if the answers depend only on the container's network.
func isPlain(h zone.Host, e Endpoint) bool {
	if !e.Known || e.Unusable || e.Multihomed {
		return false
	}
	// A Docker container never qualifies, because its Host.FallbackNames are unknown until it is attached.
	isDocker := dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace
	hasDNSSettings := len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) > 0
	return !isDocker && h.Project == "" && !hasDNSSettings
}

// pendingSince returns the changes to o.pending since an earlier observation, for use as Update.Plain. A removed entry
// is returned as false. If earlier is nil, all entries are returned.
//
// o.pending maps the address of each unattached container to the result of isPlain.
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
