package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// section is a titled list of subcommands in the help of their parent.
type section struct {
	title    string
	commands []*cobra.Command
}

func titled(title string, commands ...*cobra.Command) section { return section{title, commands} }

// withSections adds the commands of each section to parent. The help lists the sections in this order.
func withSections(parent *cobra.Command, sections ...section) *cobra.Command {
	for _, s := range sections {
		parent.AddGroup(&cobra.Group{ID: s.title, Title: s.title + ":"})
		for _, cmd := range s.commands {
			cmd.GroupID = s.title
			parent.AddCommand(cmd)
		}
	}
	return parent
}

// sectionsOf returns the documented subcommands of cmd in the order of its help. Commands without
// a group come last, in a section without a title.
func sectionsOf(cmd *cobra.Command) []section {
	var sections []section
	for _, g := range slices.Concat(cmd.Groups(), []*cobra.Group{{}}) {
		s := section{title: g.ID}
		for _, sub := range cmd.Commands() {
			if documented(sub) && sub.GroupID == g.ID {
				s.commands = append(s.commands, sub)
			}
		}
		if len(s.commands) > 0 {
			sections = append(sections, s)
		}
	}
	return sections
}

// bareBoolean hides the method IsBoolFlag of a flag's value. pflag appends "[=true|false]" to the name of each flag that has it.
type bareBoolean struct{ pflag.Value }

// withBareBooleans returns a usage function that lists boolean flags by their names alone.
func withBareBooleans(printUsage func(*cobra.Command) error) func(*cobra.Command) error {
	return func(cmd *cobra.Command) error {
		for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() == "bool" {
					f.Value = bareBoolean{f.Value}
				}
			})
		}
		return printUsage(cmd)
	}
}
