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

func TestCheck(t *testing.T) {
	var got transcript
	Time(&got, "attach", time.Hour)
	Check(&got, "rate", 0.97, "×", Limit{Floor: 0.8, Goal: 0.95})
	Check(&got, "rate", 0.8, "×", Limit{Floor: 0.8, Goal: 0.95})
	Check(&got, "rate", 0.5, "×", Limit{Floor: 0.8, Goal: 0.95})
	Check(&got, "time", 1.6, "×", Limit{Floor: 1.5, Less: true})
	Check(&got, "heap", 200, "MB", Limit{Goal: 128, Less: true})
	want := transcript{
		"attach: 1h0m0s",
		"rate: 0.97×; floor ≥ 0.80×: met; goal ≥ 0.95×: met",
		"rate: 0.80×; floor ≥ 0.80×: met; goal ≥ 0.95×: missed",
		"FAIL rate: 0.50×; floor ≥ 0.80×: missed; goal ≥ 0.95×: missed",
		"FAIL time: 1.60×; floor ≤ 1.50×: missed",
		"heap: 200 MB; goal ≤ 128 MB: missed",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
