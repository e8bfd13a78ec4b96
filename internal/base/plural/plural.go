// Package plural formats counts for the messages of the agent and the CLI. Its only function is Count, in plural.go.
package plural

import (
	"strconv"
	"strings"
)

// Count returns n followed by the singular or plural of noun, as in "1 lease" and "2 addresses". The noun must have a
// regular plural.
func Count(n int, noun string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(noun, "s"):
		noun += "es"
	default:
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
