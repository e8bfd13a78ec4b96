package feeder

import (
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// observation is a snapshot of this node's endpoints. It is immutable once published.
type observation struct {
	subnets    []netip.Prefix
	offers     []*offer
	attached   map[netip.Addr]*offer
	unattached map[netip.Addr]*offer
	local      *zone.Local          // nil while unknown; the pointer changes only if the content does
	targets    map[target]probeSpec // the readiness ports
	ready      map[target]bool      // the probes' results
}

// add records one endpoint and its DNS data in the snapshot o. Call it only while o is being built, because other
// goroutines later read o without a lock.
func (o *observation) add(e *offer) {
	o.offers = append(o.offers, e)
	if e.host.Port != 0 {
		o.targets[e.target()] = probeSpec{attached: e.Attached, path: e.ProbePath, suspended: e.probeSuspended}
	}
	if e.Attached {
		o.attached[e.Addr] = e
	} else {
		o.unattached[e.Addr] = e
	}
}

// isCurrent reports whether o was built from the same subnets, endpoints and probe results, and so can be reused. It
// returns false while an attached container's labels are unknown. That container's names then depend on the replicated
// state, which may have changed.
func (o *observation) isCurrent(subnets []netip.Prefix, endpoints []directory.Lease, ready map[target]bool) bool {
	unchanged := func(was *offer, e directory.Lease) bool {
		awaitsLabels := e.Attached && !e.Known
		return was.Lease == e && !awaitsLabels
	}
	return slices.Equal(o.subnets, subnets) && maps.Equal(o.ready, ready) && slices.EqualFunc(o.offers, endpoints, unchanged)
}

// hasReadinessOf reports whether both observations have the same attached endpoints, and judge each of them alike.
func (o *observation) hasReadinessOf(other *observation) bool {
	isAlike := func(a, b *offer) bool {
		return a.Owner == b.Owner && a.host.Unready == b.host.Unready && a.Health == b.Health
	}
	return maps.Equal(o.ready, other.ready) && maps.EqualFunc(o.attached, other.attached, isAlike)
}

// offer holds what this node publishes for one endpoint: a DNS entry and a service. Announcer.refresh reuses the offer
// as long as the endpoint is unchanged, so several snapshots may share it.
type offer struct {
	directory.Lease
	siblings []directory.Lease
	host     zone.Host
	service  ipam.Service

	probeSuspended bool // see probeSpec
}

// target returns the address to probe for the endpoint's readiness. The host must have a port.
func (o *offer) target() target { return target{o.Owner, netip.AddrPortFrom(o.Addr, o.host.Port)} }

// lacksProbePath reports whether the endpoint has an HTTP probe, although its labels have not been read yet.
func (o *offer) lacksProbePath() bool { return !o.Known && o.host.Port != 0 && o.host.HTTPProbe }

// probeHidesNoName reports whether the endpoint has an HTTP probe, but no service for the probe to decide about.
func probeHidesNoName(e *directory.Lease) bool { return e.ProbePath != "" && e.Service == "" }

// applyProbe sets the readiness from the probes' results. A detached endpoint is not ready.
func (o *offer) applyProbe(ready map[target]bool) {
	if o.host.Port == 0 || probeHidesNoName(&o.Lease) {
		return
	}
	if is, probed := ready[o.target()]; probed || !o.Attached {
		o.host.Unready = !is || !o.Attached
	}
	// The kernel still accepts connections for a paused container.
	o.host.Unready = o.host.Unready || o.Health == dockerstate.Unhealthy
	if o.service.Port == o.host.Port {
		o.service.Ready = !o.host.Unready
	}
}

// validFor reports whether o can be reused for the given inputs. It returns false if the container's labels or
// readiness are unknown, because o then also depends on the replicated state.
func (o *offer) validFor(e *directory.Lease, siblings []directory.Lease, ready map[target]bool, dirty map[netip.Addr]bool) bool {
	if !e.Known || o.Lease != *e || !slices.Equal(o.siblings, siblings) {
		return false
	}
	if dirty[e.Addr] || slices.ContainsFunc(siblings, func(s directory.Lease) bool { return dirty[s.Addr] }) {
		return false
	}
	if e.Port == 0 || probeHidesNoName(e) {
		return true
	}
	is, probed := ready[o.target()]
	return probed && is != o.host.Unready
}
