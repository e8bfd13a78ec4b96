// Package hint keeps commands with a missing argument from users. Every fix of a finding or a
// trace, and every hint of an error, passes Checked.
package hint

import (
	"regexp"
	"slices"
	"strings"
)

// Unknown replaces a fix whose command cannot be completed.
const Unknown = "the exact command is not known; `stellar status` and `journalctl -u stellar -n 50` show more"

// alternative separates the ways of one fix.
const alternative = "; or "

var (
	quoted = regexp.MustCompile(`"[^"]*"`)
	// badValue matches how netip and fmt print a zero or missing value.
	badValue = regexp.MustCompile(`invalid (IP|AddrPort|Prefix)\b|<nil>|%!`)
	// emptyWord matches what an empty string leaves between words, before punctuation or a closing
	// backquote, and in the name of a sysctl.
	emptyWord = regexp.MustCompile("\\S  +\\S|[^;,.] $| [:;,]( |$)| `($|[ ;,])|conf\\.\\.")
)

// Checked returns the text if it has no invalid address and no empty name. Otherwise it returns
// the alternatives before the faulty one, or Unknown. Later ones may depend on the faulty one.
func Checked(text string) string {
	ways := strings.Split(text, alternative)
	switch i := slices.IndexFunc(ways, incomplete); i {
	case -1:
		return text
	case 0:
		return Unknown
	default:
		return strings.Join(ways[:i], alternative)
	}
}

func incomplete(text string) bool {
	return badValue.MatchString(text) || emptyWord.MatchString(quoted.ReplaceAllString(text, `""`))
}
