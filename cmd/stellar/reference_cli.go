package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A flag or paragraph moves to the page's shared section if at least minSharing commands have it.
const minSharing = 3

// cliWriter generates the command reference in Markdown. Flags and paragraphs that many commands share appear only
// once.
type cliWriter struct {
	strings.Builder
	flagUses      map[flagRow]int
	paragraphUses map[string]int
}

// flagRow is a row of a table of flags.
type flagRow struct{ name, syntax, usage string }

func cliMarkdown(root *cobra.Command) string {
	w := &cliWriter{flagUses: map[flagRow]int{}, paragraphUses: map[string]int{}}
	commands := commandTree(root)
	for _, cmd := range commands {
		for _, row := range flagRows(cmd) {
			w.flagUses[row]++
		}
		for _, paragraph := range paragraphs(cmd) {
			w.paragraphUses[paragraph]++
		}
	}
	w.WriteString("# Commands\n\n" + generatedNote)
	w.WriteString("`stellar COMMAND --help` prints a command's part of this page. Exit codes: 0 success; 1 error; 2 wrong usage; 3 agent\n" +
		"unreachable; 4 not found; 5 unhealthy, or problems found; 6 no leader; 7 conflict; 8 denied; 124 timed out.\n\n")
	w.WriteString("With `-o json` lists are `{\"apiVersion\": \"stellar/v1\", \"kind\": …, \"items\": […]}`, and an error is\n" +
		"`{\"error\": {\"code\", \"message\", \"hint\"}}` on standard error. Unless that is a terminal or `--debug` is given, no text precedes the error:\n" +
		"its field `notes` lists the command's warnings and progress messages. A command that succeeds prints them as text when it ends.\n\n")
	w.WriteString("Without a leader, a result that may be out of date has a warning. Its JSON field `replica` is then `leaderless`, or `not-caught-up`\n" +
		"if no leader has answered since the agent started.\n\n")
	w.command(root)
	w.shared()
	for _, cmd := range commands[1:] {
		w.command(cmd)
	}
	return strings.TrimSuffix(w.String(), "\n")
}

// commandTree returns cmd and all commands below it, in the order of the help.
func commandTree(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, s := range listedSections(cmd) {
		for _, sub := range s.commands {
			all = append(all, commandTree(sub)...)
		}
	}
	return all
}

// listedSections is like sectionsOf, but omits cobra's completion command. Users do not need that command, because the
// package installs the shell completions.
func listedSections(cmd *cobra.Command) []section {
	sections := sectionsOf(cmd)
	for i := range sections {
		sections[i].commands = slices.DeleteFunc(sections[i].commands, func(sub *cobra.Command) bool { return sub.Name() == "completion" })
	}
	return sections
}

// paragraphs returns the paragraphs that describe cmd, starting with its one-line summary. The summary is omitted for
// most top-level commands, because the overview table already shows it.
func paragraphs(cmd *cobra.Command) []string {
	switch {
	case cmd.Long == "" && cmd.HasSubCommands() && cmd.Parent() == cmd.Root():
		return nil
	case cmd.Long == "":
		return []string{cmd.Short + "."}
	case !cmd.HasParent() || !cmd.Parent().HasParent():
		return strings.Split(cmd.Long, "\n\n")
	}
	return strings.Split(cmd.Short+".\n\n"+cmd.Long, "\n\n")
}

// shared writes the section with the paragraphs and flags that several commands have in common.
func (w *cliWriter) shared() {
	w.WriteString("## Shared arguments and flags\n\n")
	for _, paragraph := range slices.Sorted(maps.Keys(w.paragraphUses)) {
		if w.paragraphUses[paragraph] >= minSharing {
			w.paragraph(paragraph)
		}
	}
	rows := slices.SortedFunc(maps.Keys(w.flagUses), func(a, b flagRow) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.usage, b.usage))
	})
	w.flagTable(slices.DeleteFunc(rows, func(row flagRow) bool { return w.flagUses[row] < minSharing }))
}

// command writes the section that documents cmd.
func (w *cliWriter) command(cmd *cobra.Command) {
	fmt.Fprintf(w, "## %s\n\n", cmd.CommandPath())
	if _, arguments, ok := strings.Cut(cmd.Use, " "); ok {
		fmt.Fprintf(w, "Arguments: `%s`\n\n", arguments)
	}
	for _, paragraph := range paragraphs(cmd) {
		if w.paragraphUses[paragraph] < minSharing {
			w.paragraph(paragraph)
		}
	}
	w.subcommands(cmd)
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(w, "Alias: `%s`.\n\n", strings.Join(cmd.Aliases, "`, `"))
	}
	var own []flagRow
	var shared []string
	for _, row := range flagRows(cmd) {
		if w.flagUses[row] < minSharing {
			own = append(own, row)
		} else {
			shared = append(shared, row.name)
		}
	}
	w.flagTable(own)
	if len(shared) > 0 {
		fmt.Fprintf(w, "[Shared flags](#shared-arguments-and-flags): `%s`.\n\n", strings.Join(shared, "`, `"))
	}
	if lines := examples(cmd); len(lines) > 0 {
		w.fenced(strings.Join(lines, "\n"))
	}
}

// examples returns the example lines of cmd. It omits trivial examples: the command without arguments, and a lone
// example with a single argument.
func examples(cmd *cobra.Command) []string {
	lines := slices.DeleteFunc(strings.Split(cmd.Example, "\n"), func(line string) bool {
		return line == "" || strings.TrimSpace(line) == cmd.CommandPath()
	})
	if len(lines) == 1 && len(strings.Fields(lines[0])) == len(strings.Fields(cmd.CommandPath()))+1 {
		return nil
	}
	return lines
}

// subcommands writes links to the subcommands of cmd. The root command gets a table with summaries, and other commands
// get a plain list.
func (w *cliWriter) subcommands(cmd *cobra.Command) {
	for _, s := range listedSections(cmd) {
		title := cmp.Or(s.title, "Commands")
		if cmd.HasParent() {
			var links []string
			for _, sub := range s.commands {
				links = append(links, fmt.Sprintf("[`%s`](#%s)", sub.Name(), pageName(sub)))
			}
			fmt.Fprintf(w, "%s: %s.\n\n", title, strings.Join(links, ", "))
			continue
		}
		fmt.Fprintf(w, "| %s | |\n|---|---|\n", title)
		for _, sub := range s.commands {
			fmt.Fprintf(w, "| [`%s`](#%s) | %s |\n", sub.Name(), pageName(sub), cell(sub.Short))
		}
		w.WriteString("\n")
	}
}

func (w *cliWriter) paragraph(text string) {
	if preformatted(text) {
		w.fenced(text)
	} else {
		w.WriteString(escape(text) + "\n\n")
	}
}

// fenced adds text as a code block, without the indentation that it has in the help.
func (w *cliWriter) fenced(text string) {
	w.WriteString("```" + strings.ReplaceAll("\n"+text, "\n  ", "\n") + "\n```\n\n")
}

func (w *cliWriter) flagTable(rows []flagRow) {
	if len(rows) == 0 {
		return
	}
	w.WriteString("| flag | |\n|---|---|\n")
	for _, row := range rows {
		fmt.Fprintf(w, "| `%s` | %s |\n", row.syntax, cell(row.usage))
	}
	w.WriteString("\n")
}

// flagRows returns the visible flags of cmd, excluding inherited flags.
func flagRows(cmd *cobra.Command) (rows []flagRow) {
	cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		kind, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		syntax := strings.TrimSpace(name + " " + kind)
		if f.Shorthand != "" {
			syntax = "-" + f.Shorthand + ", " + syntax
		}
		// Like cobra, show only non-zero defaults. The agent's flags state their defaults in their usage text.
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		rows = append(rows, flagRow{name, syntax, usage})
	})
	return rows
}
