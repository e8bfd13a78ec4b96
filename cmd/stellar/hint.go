package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

var (
	repeatHint   = regexp.MustCompile(api.HintRepeat("([^`]+)"))
	commandStart = regexp.MustCompile("(`|&& )(stellar )")
)

// renderHint adds to a hint what only this process knows. It replaces api.HintRepeat with the full command line. If the
// user has typed sudo, it also adds sudo to Stellar's own commands, because that user may have no access to the agent.
//
// Hints in JSON output are not rendered. That allows `node add` to read a hint from a remote machine and render it with
// the local command line.
func (a *app) renderHint(text string) string {
	text = repeatHint.ReplaceAllStringFunc(text, func(match string) string {
		flags := slices.DeleteFunc(strings.Fields(repeatHint.FindStringSubmatch(match)[1]), func(word string) bool {
			return word == "--force" && slices.Contains(a.args, word)
		})
		if a.composeLine != nil && slices.Equal(flags, []string{"--yes"}) {
			return "`" + commandLine(composeArgsWithYes(a.args, a.composeLine)) + "`"
		}
		end := slices.Index(slices.Concat(a.args, []string{"--"}), "--")
		return "`" + commandLine(slices.Concat(a.args[:end], flags, a.args[end:])) + "`"
	})
	if isTerminal(a.stderr) && a.getenv("SUDO_UID") != "" {
		text = commandStart.ReplaceAllString(text, "${1}sudo $2")
	}
	return text
}

// repeatAsRoot returns the ending for a hint that says to run the command as root. The ending is the command line with
// sudo, or "" if that cannot help.
func (a *app) repeatAsRoot() string {
	if os.Geteuid() == 0 || hint.Default().Sudo == "" {
		return ""
	}
	return ": " + hint.AsRoot(commandLine(a.args)).Quoted()
}

// commandLine returns the shell command that runs stellar with args. It replaces join tokens with a placeholder.
func commandLine(args []string) string {
	words := []string{"stellar"}
	for _, arg := range args {
		if strings.Contains(strings.ToUpper(arg), tokenPrefix) {
			arg = "TOKEN"
		}
		words = append(words, shellescape.Quote(arg))
	}
	return strings.Join(words, " ")
}

// withCaveat returns a line that ends with a fix, and below it the fix's caveat if there is one.
func withCaveat(line string, caveat api.Caveat) string {
	return cause.Fix{Text: line, Caveat: cause.Caveat(caveat)}.String()
}

// printableFix is like printable, for a text that may end with a fix and its caveat. The caveat keeps its own line.
func printableFix(text string) string {
	first, caveat := cause.CutCaveat(text)
	if caveat == "" {
		return printable(first)
	}
	return printable(first) + "\n" + printable(caveat)
}

// fixLines returns the lines that show a finding's fix.
func (a *app) fixLines(f api.CheckFinding) string {
	return printableFix(withCaveat("  fix: "+a.renderHint(f.Mend), f.Caveat))
}

// printProblems prints a warning for each problem. It groups the problems by their fix, and prints the fix once after
// each group.
func (a *app) printProblems(stderr io.Writer, problems []api.CheckFinding) {
	var fixes []api.CheckFinding      // the first problem with each fix
	messages := map[string][]string{} // by fix
	for _, p := range problems {
		if len(messages[p.Mend]) == 0 {
			fixes = append(fixes, p)
		}
		if !slices.Contains(messages[p.Mend], p.Message) {
			messages[p.Mend] = append(messages[p.Mend], p.Message)
		}
	}
	for _, fix := range fixes {
		for _, message := range messages[fix.Mend] {
			fmt.Fprintf(stderr, "warning: %s\n", printable(message))
		}
		fmt.Fprintln(stderr, a.fixLines(fix))
	}
}
