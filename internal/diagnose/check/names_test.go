package check

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// TestJudgeNameConflicts: the table shows only the message, so that has the name.
func TestJudgeNameConflicts(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.NameConflicts = []NameConflict{{Name: "printer.default", Record: "printer", Containers: []string{"p on a"}}}
	for i := range maxNameConflicts + 2 {
		f.NameConflicts = append(f.NameConflicts, NameConflict{Name: fmt.Sprintf("db%02d.default", i), Containers: strings.Fields("a b c d e f")})
	}
	found := Judge(f)
	if len(found) != maxNameConflicts || found[0].Code != cause.NameShadowed || found[1].Code != cause.NameShared {
		t.Fatalf("findings: %v", found)
	}
	for _, x := range found {
		if !strings.Contains(x.Message, x.Subject) {
			t.Errorf("%q lacks %s", x.Message, x.Subject)
		}
	}
	if last := found[len(found)-1].Message; !strings.HasSuffix(last, "a, b, c, d and 2 more (3 more conflicts are not shown)") {
		t.Errorf("the last message is %q", last)
	}
}
