package check

import (
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// A silent exit must fail the check, unless another error names its cause.
func TestSilentExit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		earlier api.CheckFinding
		want    bool
	}{
		{"an error about another node", api.CheckFinding{Severity: api.SeverityError, Code: cause.PeerUnreachable, Subject: "nas"}, true},
		{"a warning about the exit node", api.CheckFinding{Severity: api.SeverityWarning, Code: cause.AgentDown, Subject: "server"}, true},
		{"an error about the exit node", api.CheckFinding{Severity: api.SeverityError, Code: cause.UDPFiltered, Subject: "server"}, false},
	} {
		j := &judgement{found: []api.CheckFinding{c.earlier}}
		j.f.ExitReport.Add(cause.Finding{}, cause.Finding{Code: cause.ExitSilent, Subject: "server"})
		j.exits()
		isSilence := func(f api.CheckFinding) bool { return f.Code == cause.ExitSilent && f.Severity == api.SeverityError }
		if got := slices.ContainsFunc(j.found, isSilence); got != c.want {
			t.Errorf("%s: the findings are %+v", c.name, j.found)
		}
	}
}
