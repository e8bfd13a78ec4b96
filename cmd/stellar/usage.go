package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// familiarCommands maps commands that users know from other tools to the equivalent Stellar commands.
var familiarCommands = map[string]string{
	"init": "cluster init", "join": "cluster join", "leave": "cluster leave", "token": "cluster token", "swarm": "cluster",
	"backup": "cluster backup", "restore": "cluster restore", "reset": "agent reset", "config": "agent config",
	"up": "compose up", "down": "compose down", "nodes": "node ls", "networks": "network ls", "services": "service ls", "ls": "ps", "doctor": "check",
}

// usage converts an error from parsing the command line into a usage error with a hint.
func (a *app) usage(cmd *cobra.Command, err error) error {
	words := cmd.Flags().Args() // the positional arguments before the first invalid flag
	switch _, typed := errors.AsType[*api.Error](err); {
	case cmd.Annotations[isGroup] != "" && len(words) > 0:
		return a.unknownCommand(cmd, words[0])
	case cmd.Flags().ShorthandLookup("A") != nil && cmd.Name() != "check" && wantsAll(a.args):
		return api.Errorf(api.CodeInvalid, "the list always includes stopped containers, and -a is short for --address").
			WithHint("this node: `stellar ps`; all nodes: `stellar ps -A`")
	case typed:
		return err
	}
	return api.Errorf(api.CodeInvalid, "%w", withReasonFirst(err)).WithHint("run `" + cmd.CommandPath() + " --help` for usage")
}

// withReasonFirst rewords the refusal of a flag's value, which pflag begins with the whole value. It returns other errors
// unchanged.
func withReasonFirst(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	reason := strings.TrimPrefix(invalid.Unwrap().Error(), ipam.ErrInvalid.Error()+": ")
	return fmt.Errorf("invalid --%s: %s", invalid.GetFlag().Name, reason)
}

// wantsAll reports whether args contain --all, or -a without a value, as in `docker ps -a`.
func wantsAll(args []string) bool {
	i := slices.Index(args, "-a")
	hasValue := i+1 < len(args) && !strings.HasPrefix(args[i+1], "-")
	hasBareFlag := i >= 0 && !hasValue
	return hasBareFlag || slices.Contains(args, "--all")
}

// unknownCommand returns the error for an unknown subcommand of group. If a similar command exists, the hint suggests
// it.
func (a *app) unknownCommand(group *cobra.Command, word string) error {
	e := api.Errorf(api.CodeInvalid, "unknown command %q for %q", word, group.CommandPath())
	if meant, ok := familiarCommands[word]; ok && !group.HasParent() {
		i := slices.Index(a.args, word)
		return e.WithHint("did you mean `" + commandLine(slices.Concat(a.args[:i], strings.Fields(meant), a.args[i+1:])) + "`?")
	}
	group.SuggestionsMinimumDistance = 2
	if near := group.SuggestionsFor(word); len(near) > 0 {
		return e.WithHint(fmt.Sprintf("did you mean `%s %s`?", group.CommandPath(), near[0]))
	}
	return e.WithHint(fmt.Sprintf("`%s --help` lists the commands", group.CommandPath()))
}
