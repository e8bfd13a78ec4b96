package compose

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// TestInternalNetworkNeverSharesAnOpenOne names a network in the compose file that another project has created.
func TestInternalNetworkNeverSharesAnOpenOne(t *testing.T) {
	t.Parallel()
	plan, line := mustPlan(t, blogConfig), mustLine(t, "up")
	c := &Cluster{Plan: plan, Line: line, Namespace: nerdctlNamespace, Local: newLocalServices(plan, line, nil)}
	wanted := []Network{{ProjectNetwork: api.ProjectNetwork{Name: "vault", Internal: true}, Key: "back", Named: true}}
	existing := []api.Network{{Name: "vault", Project: "shop", Namespaces: []string{nerdctlNamespace}}}

	_, err := c.planRequests(wanted, existing)
	if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "vault exists already and is not internal") {
		t.Errorf("an open network: got %v, want a conflict", err)
	}
	existing[0].Internal = true
	if _, err := c.planRequests(wanted, existing); err != nil {
		t.Errorf("an internal network: %v", err)
	}
}
