package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
)

// isPlain reports whether the DNS answers for a container that has not started yet depend only on its network. The DNS
// server can answer such a container before the container is in the zone. A Docker container never qualifies: the names
// that Docker resolves for it (Host.FallbackNames) are unknown until the container is attached.
func isPlain(h zone.Host, e Endpoint) bool {
	if !e.Known || e.Unusable || e.Multihomed {
		return false
	}
	isDocker := dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace
	hasDNSSettings := len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) > 0
	return !isDocker && h.Project == "" && !hasDNSSettings
}

// pendingSince returns the entries of o.pending that differ from earlier.pending, for use as Update.Plain. Each key is
// the address of a container that is not attached, and the value is the result of isPlain. An address that has left
// o.pending is returned with the value false. If earlier is nil, all entries are returned.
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
