package bench

import (
	"fmt"
	"time"
)

// B is the part of testing.B that a target uses.
type B interface {
	Helper()
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// AtMost reports a measurement, and fails the benchmark if it exceeds its target.
// `make bench` runs each BenchmarkTarget… once; no test may assert a speed.
func AtMost[T time.Duration | float64](b B, what string, got, target T) {
	b.Helper()
	report(b, got <= target, fmt.Sprintf("%s: %s, target ≤ %s", what, format(got), format(target)))
}

// AtLeast is AtMost for a measurement that must reach its target.
func AtLeast[T time.Duration | float64](b B, what string, got, target T) {
	b.Helper()
	report(b, got >= target, fmt.Sprintf("%s: %s, target ≥ %s", what, format(got), format(target)))
}

func report(b B, met bool, line string) {
	b.Helper()
	if met {
		b.Logf("ok: %s", line)
	} else {
		b.Errorf("missed: %s", line)
	}
}

func format[T time.Duration | float64](v T) string {
	if d, ok := any(v).(time.Duration); ok {
		return d.Round(time.Microsecond).String()
	}
	return Figure(float64(v), "")
}
