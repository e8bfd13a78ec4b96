package check

import (
	"fmt"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

func TestAmbiguousRecords(t *testing.T) {
	t.Parallel()
	f := healthy()
	for i := range maxNameConflicts + 2 {
		f.RecordWarnings = append(f.RecordWarnings, cause.Finding{Severity: cause.Warning, Code: cause.NameShared, Subject: fmt.Sprintf("app%02d", i), Message: "ambiguous", Mend: "rename it"})
	}
	found := Judge(f)
	if len(found) != maxNameConflicts {
		t.Fatalf("got %d findings, want %d", len(found), maxNameConflicts)
	}
	if last := found[len(found)-1]; last.Severity != api.SeverityWarning || last.Message != "ambiguous (2 more records are not shown)" {
		t.Errorf("the last finding is %+v", last)
	}
}
