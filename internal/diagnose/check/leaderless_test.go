package check

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// TestNoLeaderPromisesNoAddresses checks that only the agent says whether containers get addresses without a leader.
func TestNoLeaderPromisesNoAddresses(t *testing.T) {
	t.Parallel()
	const reason = "no leader answers: new containers get no address"
	f := healthy()
	f.Status = []api.Check{{Name: api.CheckLeader, State: api.Warn, Reason: reason}}
	findings := Judge(f)
	i := slices.IndexFunc(findings, func(finding api.CheckFinding) bool { return finding.Code == cause.NoLeader })
	if i < 0 || !strings.Contains(findings[i].Message, reason) || strings.Contains(findings[i].Message, "still get") {
		t.Errorf("the findings are %+v", findings)
	}
}
