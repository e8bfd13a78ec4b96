package check

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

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
