package bench

import (
	"fmt"
	"time"
)

// Limit is what a figure is compared with. A zero Floor or Goal is not checked.
type Limit struct {
	// Floor is a ratio to a peer or baseline of the same run, far enough from today's figure
	// that noise does not reach it. Missing it fails `make bench`.
	Floor float64
	// Goal is reported as met or missed, and fails nothing.
	Goal float64
	// Less says that smaller figures are better: both limits are maxima.
	Less bool
}

// meets reports whether got is on the good side of bound, which is l's Floor or Goal.
func (l Limit) meets(got, bound float64) bool {
	if l.Less {
		return bound == 0 || got <= bound
	}
	return got >= bound
}

// format writes bound, which is l's Floor or Goal.
func (l Limit) format(bound float64, unit string) string {
	switch {
	case bound == 0:
		return ""
	case l.Less:
		return "≤ " + Figure(bound, unit)
	}
	return "≥ " + Figure(bound, unit)
}

// verdict writes bound and whether got meets it.
func (l Limit) verdict(got, bound float64, unit string) string {
	switch {
	case bound == 0:
		return ""
	case l.meets(got, bound):
		return l.format(bound, unit) + ": met"
	}
	return l.format(bound, unit) + ": missed"
}

// B is the part of testing.B that Check and Time use.
type B interface {
	Helper()
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Check reports a figure of a BenchmarkTarget…, and fails the benchmark if it misses the floor.
func Check(b B, what string, got float64, unit string, l Limit) {
	b.Helper()
	line := fmt.Sprintf("%s: %s", what, Figure(got, unit))
	if l.Floor != 0 {
		line += "; floor " + l.verdict(got, l.Floor, unit)
	}
	if l.Goal != 0 {
		line += "; goal " + l.verdict(got, l.Goal, unit)
	}
	if l.meets(got, l.Floor) {
		b.Logf("%s", line)
	} else {
		b.Errorf("%s", line)
	}
}

// Time reports a duration. Absolute times depend on the machine, so they have no limit.
func Time(b B, what string, took time.Duration) {
	b.Helper()
	b.Logf("%s: %s", what, took.Round(time.Microsecond))
}
