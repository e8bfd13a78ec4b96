package api

import "testing"

func TestCheckParts(t *testing.T) {
	t.Parallel()
	const misleading = "the peer says: `reboot`; fix: reset"
	for _, tt := range []struct {
		name                 string
		in                   Check
		reason, problem, fix string
	}{
		{"with a fix", Check{Reason: misleading}.WithFix("wait"), misleading + "; fix: wait", misleading, "wait"},
		{"without a fix", Check{Reason: misleading, Problem: misleading}, misleading, misleading, ""},
		{"only a reason", Check{Reason: misleading}, misleading, misleading, ""},
	} {
		if problem, fix := tt.in.Parts(); tt.in.Reason != tt.reason || problem != tt.problem || fix != tt.fix {
			t.Errorf("%s: got the reason %q, the problem %q and the fix %q", tt.name, tt.in.Reason, problem, fix)
		}
	}
}
