package check

import (
	"fmt"
	"strings"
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

func TestOverrides(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Overrides = []Override{
		{Name: "photos.example.com", Target: "traefik.proxy.stellar.internal"},
		{Name: "notes.example.com", Target: "app.proxy.stellar.internal", TargetMissing: true},
		{Name: "*.example.dev", Target: "192.0.2.7", Network: "dev"},
		{Name: "db.dev", Target: "192.0.2.7", Network: "dev"},
	}
	if found := Judge(f); len(found) != 1 || found[0].Code != cause.NameShadowed || found[0].Subject != "*.example.dev" {
		t.Errorf("got the findings %v, want one for the wildcard", found)
	}
	if notes := OverrideNotes(f.Overrides); len(notes) != 1 || !strings.HasPrefix(notes[0], "notes.example.com has no address") {
		t.Errorf("got the notes %q, want one for the missing target", notes)
	}
}
