package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

var (
	repeatHint   = regexp.MustCompile(api.HintRepeat("([^`]+)"))
	commandStart = regexp.MustCompile("(`|&& )((?:stellar|systemctl|rc-service|timedatectl) )")
	needsRoot    = regexp.MustCompile(`^run (it )?(as root|with sudo)`)
	plainWord    = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
)

// renderHint makes the commands in a hint ready to paste. It replaces api.HintRepeat with the full command line, and
// adds sudo if the user has used sudo.
//
// Hints in JSON output are not rendered. That allows `node add` to read a hint from a remote machine and render it with
// the local command line.
func (a *app) renderHint(hint string) string {
	hint = repeatHint.ReplaceAllStringFunc(hint, func(match string) string {
		flags := slices.DeleteFunc(strings.Fields(repeatHint.FindStringSubmatch(match)[1]), func(word string) bool {
			return word == "--force" && slices.Contains(a.args, word)
		})
		end := slices.Index(slices.Concat(a.args, []string{"--"}), "--")
		return "`" + commandLine(slices.Concat(a.args[:end], flags, a.args[end:])) + "`"
	})
	switch {
	case !isTerminal(a.stderr):
	case a.getenv("SUDO_UID") != "":
		hint = commandStart.ReplaceAllString(hint, "${1}sudo $2")
	case os.Geteuid() != 0 && needsRoot.MatchString(hint):
		hint += ": `sudo " + commandLine(a.args) + "`"
	}
	return hint
}

// commandLine returns the shell command that runs stellar with args. It replaces join tokens with a placeholder.
func commandLine(args []string) string {
	words := []string{"stellar"}
	for _, arg := range args {
		switch {
		case strings.Contains(strings.ToUpper(arg), tokenPrefix):
			arg = "TOKEN"
		case !plainWord.MatchString(arg):
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

// printProblems prints a warning for each problem. It groups the problems by their fix, and prints the fix once after
// each group.
func (a *app) printProblems(stderr io.Writer, problems []api.CheckFinding) {
	var fixes []string
	messages := map[string][]string{} // by fix
	for _, p := range problems {
		if len(messages[p.Mend]) == 0 {
			fixes = append(fixes, p.Mend)
		}
		if !slices.Contains(messages[p.Mend], p.Message) {
			messages[p.Mend] = append(messages[p.Mend], p.Message)
		}
	}
	for _, fix := range fixes {
		for _, message := range messages[fix] {
			fmt.Fprintf(stderr, "warning: %s\n", printable(message))
		}
		fmt.Fprintf(stderr, "  fix: %s\n", printable(a.renderHint(fix)))
	}
}
