package broken

import (
	"regexp"
	"slices"
	"strings"
)

// Fix is what a user types after reading the fix that `stellar check` or `stellar trace` has printed.
type Fix struct {
	// Node is the node that the fix names. It is empty for the node that has printed the fix.
	Node string
	// Commands are run in order, by root. A service's start, stop or restart is always written as a command of systemctl.
	Commands []string
	// Keep is the edit with which the fix's caveat says to keep it, or "". ParseFix does not set it.
	Keep string
	// Next is the step on another node that the fix names next, or nil.
	Next *Fix
}

// EveryNode is the Node of a fix that all nodes need.
const EveryNode = "*"

// Refers reports whether the fix only sends the user to `stellar check` on another node.
func (f Fix) Refers() bool { return f.Node != "" && slices.Equal(f.Commands, []string{checkCommand}) }

const checkCommand = "stellar check"

var (
	// program matches the start of a command.
	program = regexp.MustCompile(`^(stellar|docker|systemctl|sysctl|ip|bridge|tc|nft|nsenter|sh|ufw|firewall-cmd|fail2ban-client|ip6?tables(-nft|-legacy)?) `)
	// sentence matches prose whose subject is a command, such as "stellar check tells why".
	sentence = regexp.MustCompile(` (tells|shows) `)
	// introduction matches the machine or the condition that precedes a command.
	introduction = regexp.MustCompile(`^(?:on node ([\w.-]+)(?:, in the project's folder[^:]*)?|on (every) node|on this node|if [^:]+): `)
	referral     = regexp.MustCompile(`\bon node ([\w.-]+): ` + checkCommand + `($|[;,])`)
	// remark matches the words that may follow a command within its clause.
	remark = regexp.MustCompile(`( \([^()]*\)|, and .*)$`)

	serviceInWords = regexp.MustCompile(`\b(start|stop|restart|reload) the service ([\w-]+)`)
	serviceOpenRC  = regexp.MustCompile(`\brc-service ([\w-]+) (start|stop|restart|reload)`)
)

// ParseFix returns the commands with which a printed fix begins. If the fix begins with prose, ParseFix returns the fix's
// referral to another node's `stellar check`. Without such a referral, the second result is false.
func ParseFix(text string) (Fix, bool) {
	text = serviceInWords.ReplaceAllString(text, "systemctl $1 $2")
	text = serviceOpenRC.ReplaceAllString(text, "systemctl $2 $1")
	text = strings.NewReplacer(", then ", " && ", "sudo ", "", "as root, ", "").Replace(text)

	var fix Fix
	clauses := splitUnquoted(text, "; ")
	clause := clauses[0]
	for m := introduction.FindStringSubmatch(clause); m != nil; m = introduction.FindStringSubmatch(clause) {
		clause = clause[len(m[0]):]
		if m[1] != "" {
			fix.Node = m[1]
		} else if m[2] != "" {
			fix.Node = EveryNode
		}
	}
	clause = strings.ReplaceAll(remark.ReplaceAllString(clause, ""), "`", "")
	if program.MatchString(clause) && !sentence.MatchString(clause) {
		// A semicolon joins two calls of firewall-cmd if the first may fail.
		for _, next := range clauses[1:] {
			if !strings.HasPrefix(next, "firewall-cmd ") {
				break
			}
			clause += "; " + next
		}
		fix.Commands = splitUnquoted(clause, " && ")
		if len(clauses) > 1 && strings.HasPrefix(clauses[1], "then on node ") {
			if next, isCommand := ParseFix(AfterFirstStep(text)); isCommand {
				fix.Next = &next
			}
		}
		return fix, true
	}
	if m := referral.FindStringSubmatch(strings.ReplaceAll(text, " && ", ", ")); m != nil {
		return Fix{Node: m[1], Commands: []string{checkCommand}}, true
	}
	return Fix{}, false
}

// AfterFirstStep returns the steps of a fix that follow its first step, such as an edit of a file. It returns "" for a fix
// with one step.
func AfterFirstStep(text string) string {
	_, rest, _ := strings.Cut(text, "; then ")
	return rest
}

// splitUnquoted splits text at each separator outside the shell's single quotes. A quote opens only at the start of a word
// or after an equals sign, so that an apostrophe in prose opens none.
func splitUnquoted(text, separator string) []string {
	var parts []string
	start, quoted := 0, false
	for i := range len(text) {
		switch {
		case text[i] == '\'':
			quoted = !quoted && i > 0 && strings.ContainsRune(" =", rune(text[i-1]))
		case !quoted && strings.HasPrefix(text[i:], separator):
			parts, start = append(parts, text[start:i]), i+len(separator)
		}
	}
	return append(parts, text[start:])
}
