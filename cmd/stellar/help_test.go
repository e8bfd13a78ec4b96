package main

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/engine/nerdctl"
	"stellar.io/stellar/internal/engine/runline"
)

// eachCommand calls fn for each of Stellar's own documented commands.
func eachCommand(fn func(*cobra.Command)) {
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		fn(cmd)
		for _, sub := range cmd.Commands() {
			if documented(sub) {
				walk(sub)
			}
		}
	}
	walk((&app{stdout: io.Discard, stderr: io.Discard}).root())
}

// TestCommandsAreGrouped: a long list of subcommands has sections, and none is left outside them.
func TestCommandsAreGrouped(t *testing.T) {
	t.Parallel()
	const maxUngrouped = 7
	eachCommand(func(cmd *cobra.Command) {
		for _, s := range sectionsOf(cmd) {
			if s.title == "" && (len(cmd.Groups()) > 0 || len(s.commands) > maxUngrouped) {
				t.Errorf("%s has no group: add it with withSections", s.commands[0].CommandPath())
			}
		}
	})
}

// TestSummaries: each summary fits one line of the parent's help.
func TestSummaries(t *testing.T) {
	t.Parallel()
	const maxLength = 64
	eachCommand(func(cmd *cobra.Command) {
		if cmd.Short == "" || len(cmd.Short) > maxLength || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s: summary %q, want 1 to %d characters and no full stop", cmd.CommandPath(), cmd.Short, maxLength)
		}
	})
}

// TestExamples: a command with arguments or flags has an example of itself, and every example parses.
func TestExamples(t *testing.T) {
	t.Parallel()
	eachCommand(func(cmd *cobra.Command) {
		shown := false
		for _, args := range exampleCalls(cmd.Example) {
			line := strings.Join(append([]string{"stellar"}, args...), " ")
			shown = shown || strings.HasPrefix(line+" ", cmd.CommandPath()+" ")
			if err := parseExample(args); err != nil {
				t.Errorf("%s: example %q: %v", cmd.CommandPath(), line, err)
			}
		}
		if !shown && (strings.Contains(cmd.Use, " ") || len(flagRows(cmd)) > 0) {
			t.Errorf("%s takes arguments or flags, but has no example", cmd.CommandPath())
		}
	})
	for _, bad := range []string{
		"stellar nothing", "true && sudo stellar status --wiat  # comment", "stellar node rm >file", "stellar run -d", "stellar compose",
	} {
		if calls := exampleCalls(bad); len(calls) != 1 || parseExample(calls[0]) == nil {
			t.Errorf("%q is accepted as %q", bad, calls)
		}
	}
}

// exampleCalls returns the arguments of each call of stellar in shell lines.
func exampleCalls(text string) (calls [][]string) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for _, call := range strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune("&|;", r) }) {
			call, _, _ = strings.Cut(call, ">")
			words := strings.Fields(call)
			if i := slices.Index(words, "stellar"); i == 0 || i == 1 && words[0] == "sudo" {
				calls = append(calls, words[i+1:])
			}
		}
	}
	return calls
}

// parseExample is wouldRun, extended to the commands that parse nerdctl's flags themselves.
func parseExample(args []string) error {
	switch args[0] {
	case "run":
		r, err := runline.Parse(args[1:])
		if err == nil && r.Image() == "" {
			return errors.New("no image")
		}
		return err
	case "compose":
		c, err := nerdctl.ParseCommand(args[1:])
		if err == nil && c.Verb == "" {
			return errors.New("no compose command")
		}
		return err
	}
	return wouldRun(args, true)
}
