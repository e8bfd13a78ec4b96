package check

import (
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/routes"
)

// routes reports what package routes has found, and a missing default route.
func (j *judgement) routes() {
	f := &j.f
	all := slices.DeleteFunc(slices.Clone(f.Routes), func(r routes.Status) bool {
		usesRoutersRoute := r.Path == routes.Router && r.Node != ""
		usesTunnel := r.Path == routes.Tunnel || r.Path == routes.Relay
		tunnelIsUnknown := usesTunnel && r.State == routes.NotAdjacent && f.AgentDown != ""
		return usesRoutersRoute || tunnelIsUnknown
	})
	for _, found := range trace.HostRouteFindings(f.hostFacts(), all) {
		j.recordOnce(found)
	}
	for _, c := range f.Conditions {
		switch c.Name {
		case "rp_filter":
			j.errorFix(cause.RPFilter, c.Subject, c.Reason, cause.FixRPFilter(c.Subject))
		case "overlap":
			j.recordOnce(newFinding(cause.Error, cause.RangeOverlap, c.Subject, c.Reason, cause.Fix{Text: cause.FixOverlap}))
		}
	}
	switch {
	case !f.Masquerade || !f.Subnet.IsValid():
	case !f.Address.Addr().Is6():
		j.recordAll(trace.HostDefaultRouteFindings(f.hostFacts()))
	case f.InternetDev() == "" && !f.IPv6.Prefix.IsValid():
		const message = "this host has only IPv6, and its containers only IPv4: they reach nothing outside of the cluster"
		j.warn(cause.DefaultRoute, f.Node, message, "stellar cluster set ipv6=on")
	}
}
