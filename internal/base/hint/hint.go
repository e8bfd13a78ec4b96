// Package hint prevents Stellar from suggesting a command with a missing argument. The agent and the CLI pass every
// suggested fix and every error hint through Checked. Start reading there, in hint.go.
package hint

import (
	"regexp"
	"slices"
	"strings"
)

// Unknown is the text that users see instead of a suggested command with a missing argument.
const Unknown = "the exact command is not known; `stellar status` and `journalctl -u stellar -n 50` show more"

// alternative separates the alternatives within one suggested fix.
const alternative = "; or "

var (
	quoted = regexp.MustCompile(`"[^"]*"`)
	// badValue matches how netip and fmt print a zero or missing value.
	badValue = regexp.MustCompile(`invalid (IP|AddrPort|Prefix)\b|<nil>|%!`)
	// emptyWord matches the gap left by formatting an empty string into a hint. It finds such gaps between words,
	// before punctuation or a closing backquote, and in a sysctl name.
	emptyWord = regexp.MustCompile("\\S  +\\S|[^;,.] $| [:;,]( |$)| `($|[ ;,])|conf\\.\\.")
)

// Checked removes suggestions with a missing argument, such as an invalid address or an empty name, from a hint.
//
// A hint can offer several alternatives, separated by "; or ". Checked cuts the text before the first faulty
// alternative, because the later ones may depend on it. If nothing remains, it returns Unknown.
func Checked(text string) string {
	alternatives := strings.Split(text, alternative)
	switch i := slices.IndexFunc(alternatives, incomplete); i {
	case -1:
		return text
	case 0:
		return Unknown
	default:
		return strings.Join(alternatives[:i], alternative)
	}
}

func incomplete(text string) bool {
	return badValue.MatchString(text) || emptyWord.MatchString(quoted.ReplaceAllString(text, `""`))
}
