package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

type transcript []string

func (*transcript) Helper() {}

func (l *transcript) Logf(format string, args ...any) { *l = append(*l, fmt.Sprintf(format, args...)) }

func (l *transcript) Errorf(format string, args ...any) { l.Logf("FAIL "+format, args...) }

func TestTargets(t *testing.T) {
	var got transcript
	AtMost(&got, "attach", time.Second, time.Second)
	AtMost(&got, "attach", 1500*time.Millisecond, time.Second)
	AtLeast(&got, "ratio", 0.97, 0.95)
	AtLeast(&got, "ratio", 0.5, 0.95)
	want := transcript{
		"ok: attach: 1s, target ≤ 1s", "FAIL missed: attach: 1.5s, target ≤ 1s",
		"ok: ratio: 0.97, target ≥ 0.95", "FAIL missed: ratio: 0.50, target ≥ 0.95",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
