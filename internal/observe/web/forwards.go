package web

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// overviewProbeInterval is how long the first screen reuses the result of a probe.
const overviewProbeInterval = time.Minute

// sparingProber lists the forwarded ports as `stellar port ls` does, for the first screen. That screen may stay open for
// days, so the prober repeats its probes only once a minute, or when the list without probes has changed. It is not
// safe for concurrent use.
type sparingProber struct {
	src              Source
	unprobed, probed []api.PortForward
	probedAt         time.Time
}

func (p *sparingProber) list(ctx context.Context) ([]api.PortForward, error) {
	unprobed, err := p.src.PortForwards(ctx, api.PortForwardQuery{})
	if err != nil || len(unprobed) == 0 {
		return nil, err
	}
	if time.Since(p.probedAt) < overviewProbeInterval && reflect.DeepEqual(unprobed, p.unprobed) {
		return p.probed, nil
	}
	// The probes get their own deadline. Otherwise a silent node could use it up, and healthy nodes would seem silent.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	probed, err := p.src.PortForwards(ctx, api.PortForwardQuery{Probe: true})
	if err != nil {
		return nil, err
	}
	p.unprobed, p.probed, p.probedAt = unprobed, probed, time.Now()
	return probed, nil
}

// problemOfPort returns a forwarded port's problem with the caveat as part of the fix, or nil if there is no problem.
func problemOfPort(f api.PortForward) *api.CheckFinding {
	if f.Problem == nil {
		return nil
	}
	found := *f.Problem
	found.Mend = cause.Fix{Text: found.Mend, Caveat: cause.Caveat(found.Caveat)}.String()
	return &found
}

// portFindings returns the problems of the forwarded ports. Each message names its port.
func portFindings(all []api.PortForward) (findings []api.CheckFinding) {
	for _, f := range all {
		if found := problemOfPort(f); found != nil {
			found.Message = fmt.Sprintf("port %s of node %s: %s", f.Listen(), f.Node, found.Message)
			findings = append(findings, *found)
		}
	}
	return findings
}
