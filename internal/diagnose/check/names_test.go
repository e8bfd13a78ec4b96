package check

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// TestJudgeNameConflicts checks the limit of the findings, and that an expected conflict is only a note.
func TestJudgeNameConflicts(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.NameConflicts = []NameConflict{{Name: "printer.default", Record: "printer", Problem: "printer.default hides it"}, {Problem: "note", IsExpected: true}}
	for i := range maxNameConflicts + 2 {
		name := fmt.Sprintf("db%02d.default", i)
		f.NameConflicts = append(f.NameConflicts, NameConflict{Name: name, Problem: name + " is ambiguous"})
	}
	found := Judge(f)
	if len(found) != maxNameConflicts || found[0].Code != cause.NameShadowed || found[1].Code != cause.NameShared {
		t.Fatalf("findings: %v", found)
	}
	if notes := NameNotes(f.NameConflicts); len(notes) != 1 || !strings.HasPrefix(notes[0], "note") {
		t.Errorf("the notes are %q", notes)
	}
	if last := found[len(found)-1].Message; !strings.HasSuffix(last, "is ambiguous (3 more conflicts are not shown)") {
		t.Errorf("the last message is %q", last)
	}
}
