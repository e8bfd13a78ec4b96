package feeder

import (
	"net/netip"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// isPlain reports whether the DNS server can answer a new container's queries before the container is in the zone. That
// is possible if the answers depend only on the container's network.
func isPlain(h zone.Host, e directory.Lease) bool {
	if !e.Known || e.Unusable || e.Multihomed {
		return false
	}
	// A Docker container's queries must always wait. The answers depend on its Host.FallbackNames, which are unknown
	// until the container is attached.
	isDocker := dockerstate.PlainNamespace(e.Owner.Namespace) == dockerstate.Namespace
	hasDNSSettings := len(h.Networks)+len(h.Links)+len(h.Resolvers)+len(h.FallbackNames) > 0
	prefersOwnNames := h.Project != "" || h.Namespace() != ipam.DefaultNamespace
	return !isDocker && !prefersOwnNames && !hasDNSSettings
}

// pendingSince returns the value for Update.Plain, which tells the DNS server about containers that are not attached
// yet. An address maps to true if the server can already answer that container's queries; see isPlain.
//
// The result holds only the changes since the earlier observation, or every entry if earlier is nil. An address that
// has since been attached or released maps to false, to cancel any earlier true.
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
