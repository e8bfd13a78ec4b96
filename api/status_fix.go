package api

import (
	"cmp"

	"stellar.io/stellar/internal/base/cause"
)

// WithFix returns the check with a suggested fix. The present Reason becomes the Problem, and the new Reason holds both
// parts. An empty fix changes nothing.
func (c Check) WithFix(fix string) Check {
	if fix != "" {
		c.Problem, c.Fix = c.Reason, fix
		c.Reason += cause.FixSeparator + fix
	}
	return c
}

// Parts returns the problem and the suggested fix of a check. Without a fix, the whole Reason is the problem.
func (c Check) Parts() (problem, fix string) { return cmp.Or(c.Problem, c.Reason), c.Fix }
