// Package hint builds the commands that Stellar suggests, so that they work as printed.
//
// A hint that is the same everywhere is a plain string. A hint that depends on the init system, on the need for root or
// on the machine is a Command, and Command.Format prints it for a Reader. The process that builds a hint also prints
// it. So the API carries finished text, which a program of any version can show.
//
// Every suggested fix and every error hint also passes through Checked, which drops a command with a missing argument.
// Start reading in command.go.
package hint

import (
	"regexp"
	"slices"
	"strings"
)

// Unknown is the text that users see instead of a suggested command with a missing argument.
const Unknown = "the exact command is not known; `stellar status` and the agent's log show more"

// ServersOnly is the hint of a refusal that only a node with the role server avoids. The command line recognizes the
// text, also from a leader of an earlier release, and names those nodes instead. So the text must not change.
const ServersOnly = "only servers may do this: run the command on one that `stellar node ls` shows as leader or server"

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
