package check

import (
	"cmp"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// ExitReport holds the results of the caller's inspection of the networks' exits.
type ExitReport struct {
	Findings  []cause.Finding // blocked traffic, and traffic that bypasses its exit
	Unchecked []string        // why parts of the inspection were impossible
}

// Add appends the findings that are not zero.
func (r *ExitReport) Add(findings ...cause.Finding) {
	for _, f := range findings {
		if f.Code != "" {
			r.Findings = append(r.Findings, f)
		}
	}
}

// AddError records a failed inspection. It ignores nil.
func (r *ExitReport) AddError(err error) {
	if err != nil {
		r.Unchecked = append(r.Unchecked, err.Error())
	}
}

// AddHops adds a finding for the first broken hop on an exit node.
func (r *ExitReport) AddHops(hops []api.TraceHop) {
	i := slices.IndexFunc(hops, func(h api.TraceHop) bool { return h.State == api.TraceBroken })
	if i < 0 {
		return
	}
	h := hops[i]
	r.Add(cause.Finding{
		Code: cause.Exit, Subject: h.Node, Mend: "on node " + h.Node + ": " + cmp.Or(h.Mend, "stellar check"), Caveat: cause.Caveat(h.Caveat),
		Message: fmt.Sprintf("the exit %s does not forward to the internet: %s", h.Node, h.Detail),
	})
}

// exits reports the problems of the networks' exits. It must run after the checks of the network path, because it
// reports a failed probe only if no earlier finding explains the failure.
func (j *judgement) exits() {
	r := j.f.ExitReport
	for _, f := range r.Findings {
		if f.Code != cause.ExitSilent {
			j.report(f)
		}
	}
	for _, f := range r.Findings {
		if f.Code == cause.ExitSilent && !j.explainsSilence(f.Subject) {
			j.report(f)
		}
	}
	for _, reason := range r.Unchecked {
		j.warn(cause.NotProbed, j.f.Node, "cannot probe the exit: "+reason, cause.FixNotProbed(j.f.Node))
	}
}

// explainsSilence reports whether an earlier error explains why a node does not answer a probe. A warning is not enough,
// because the check must fail while a network has no internet access.
func (j *judgement) explainsSilence(node string) bool {
	return slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
		aboutNode := f.Subject == node && f.Code != cause.Clock
		return f.Severity == api.SeverityError && (aboutNode || slices.Contains(localCauses, f.Code))
	})
}
