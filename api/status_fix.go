package api

import (
	"regexp"
	"strings"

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

// Parts returns the problem and the suggested fix of a failed check. The fix may be empty. An older agent sends only
// the Reason, so Parts then derives both from that text.
func (c Check) Parts() (problem, fix string) {
	if c.Problem != "" {
		return c.Problem, c.Fix
	}
	return splitReason(c.Reason)
}

// splitReason divides the reason of an older agent's check into the problem and the fix. The fix follows
// cause.FixSeparator. Without one, it begins with the first step of a procedure, or else with the first clause that
// names a command.
func splitReason(reason string) (problem, fix string) {
	if problem, fix, ok := strings.Cut(reason, cause.FixSeparator); ok {
		return problem, fix
	}
	if i := strings.LastIndex(reason, cause.FirstStep); i > 0 {
		return strings.TrimRight(reason[:i], ";:,. "), reason[i:]
	}
	before, _, hasCommand := strings.Cut(reason, "`")
	if !hasCommand {
		before, _, hasCommand = strings.Cut(reason, ": stellar ")
	}
	start := max(strings.LastIndex(before, "; "), strings.LastIndex(before, ". "))
	if start < 0 {
		start = strings.LastIndex(before, ": ")
	}
	if !hasCommand || start < 0 {
		return reason, ""
	}
	problem, fix = reason[:start], reason[start+len("; "):]
	if command := onlyCommand.FindStringSubmatch(fix); command != nil {
		return problem, command[1]
	}
	return problem, fix
}

// onlyCommand matches a fix that consists of one quoted command.
var onlyCommand = regexp.MustCompile("^(?:type )?`([^`]+)`$")
