package check

import (
	"slices"

	"stellar.io/stellar/api"
)

// WithExternal returns a copy of the report, extended with the findings about the external services of all nodes. If a
// forwarded port fails because its external service does, only the service is reported. It has no side effects.
func WithExternal(r api.CheckReport, findings []api.CheckFinding) api.CheckReport {
	r.Items = slices.Clone(r.Items)
	for _, f := range findings {
		repeatsFinding := func(port api.CheckFinding) bool { return port.Code == f.Code && port.Origin == f.Subject }
		r.Items = insertFinding(slices.DeleteFunc(r.Items, repeatsFinding), f)
	}
	return r
}
