// Package apifinding converts the internal form of a finding to the types of the API.
package apifinding

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// ForReport returns the finding as `stellar check` reports it. The caller sets its node. A note becomes a warning,
// because the report has no lower severity.
func ForReport(f cause.Finding) api.CheckFinding {
	severity := api.SeverityWarning
	if f.Severity == cause.Error {
		severity = api.SeverityError
	}
	return api.CheckFinding{Severity: severity, Code: f.Code, Subject: f.Subject, Message: f.Message, Mend: f.Mend, Caveat: api.Caveat(f.Caveat)}
}

// ForStatus returns the finding as a check of `stellar status`. A note has the state OK. An error is only a warning
// there, because the node itself is healthy; cause.Kind.Report says whether `stellar check` raises it again.
func ForStatus(f cause.Finding) api.Check {
	state := api.Warn
	if f.Severity == cause.Note {
		state = api.OK
	}
	return api.Check{Name: f.Code, State: state, Reason: f.Message}.WithFix(f.Fix().String())
}
