package need

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type recorder struct{ reason string }

func (*recorder) Helper() {}

func (r *recorder) Skipf(format string, args ...any) { r.reason = fmt.Sprintf(format, args...) }

func TestSkipNamesWhatIsMissing(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	missing := filepath.Join(t.TempDir(), "missing")
	for _, tc := range []struct {
		name  string
		check func(TB)
		want  string // in the reason; empty: no skip
	}{
		{"program present", func(t TB) { Programs(t, self) }, ""},
		{"program missing", func(t TB) { Programs(t, self, "stellar-no-such-program") }, "stellar-no-such-program"},
		{"file present", func(t TB) { Files(t, self) }, ""},
		{"file missing", func(t TB) { Files(t, self, missing) }, missing},
	} {
		var r recorder
		tc.check(&r)
		if (r.reason == "") != (tc.want == "") || !strings.Contains(r.reason, tc.want) {
			t.Errorf("%s: skip reason %q, want one with %q", tc.name, r.reason, tc.want)
		}
	}
}
