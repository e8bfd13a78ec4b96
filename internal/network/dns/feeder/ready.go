package feeder

import (
	"cmp"
	"context"
	"maps"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// This file keeps the results of the readiness probes. probe.go runs the probes.

// target is a port whose readiness is probed.
type target struct {
	owner ipam.Owner
	at    netip.AddrPort
}

// probeSpec says whether and how a target is probed.
type probeSpec struct {
	attached bool
	path     string // the path of an HTTP probe; empty for a TCP probe
	// suspended is true while the target may have an HTTP probe whose path is unknown. The target then keeps its
	// readiness, because a TCP probe would take a standby for ready.
	suspended bool
}

// setReady records the result of a probe, unless the probe has been ended. failure is empty if the probe has passed.
func (a *Announcer) setReady(ctx context.Context, t target, failure string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	a.failures[t] = failure
	ready := failure == ""
	if was, probed := a.ready[t]; !probed || was != ready {
		a.ready[t] = ready
		a.Changed()
	}
}

// pruneResults forgets the results of removed targets. A detached container is not ready, and stays so until a probe of
// its next task succeeds.
func (a *Announcer) pruneResults(targets map[target]probeSpec) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.ready, func(t target, _ bool) bool { _, exists := targets[t]; return !exists })
	maps.DeleteFunc(a.failures, func(t target, _ string) bool { return !targets[t].attached })
	for t, spec := range targets {
		if !spec.attached {
			a.ready[t] = false
		}
	}
}

// Notice says why the readiness probe of the endpoint at addr fails. It returns "" if there is nothing to explain, or if
// the address has another owner.
func (a *Announcer) Notice(owner ipam.Owner, addr netip.Addr) string {
	o := a.latest.Load().attached[addr]
	if o == nil || o.Owner != owner {
		return ""
	}
	if failure := a.probeFailure(o); failure != "" {
		return api.NotReadyPrefix + failure
	}
	return ""
}

// NotReady returns "" if DNS counts the endpoint at addr as ready, and otherwise the reason.
func (a *Announcer) NotReady(owner ipam.Owner, addr netip.Addr) string {
	switch o := a.latest.Load().attached[addr]; {
	case o == nil || o.Owner != owner:
		return "it is not in DNS yet"
	case !o.host.Unready:
		return ""
	case o.host.Port != 0:
		return a.probeFailure(o)
	case o.Health == dockerstate.Unhealthy:
		return "its health check does not pass"
	}
	return "its health is not known yet"
}

// probeFailure says why an attached endpoint does not pass its probe, or returns "".
func (a *Announcer) probeFailure(o *offer) string {
	a.mu.Lock()
	failure := a.failures[o.target()]
	a.mu.Unlock()
	if o.host.Port != 0 && o.host.Unready {
		return cmp.Or(failure, "no probe has passed yet")
	}
	return failure
}
