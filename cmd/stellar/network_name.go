package main

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/ipam"
)

// networkLookupTimeout limits how long the CLI waits for the agent to list the networks. Some commands also work
// without the agent, and an unresponsive agent must not make them hang.
const networkLookupTimeout = 3 * time.Second

var dockerNetworkName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]*$`)

// acceptDockerNames makes cmd and its subcommands accept Docker's spelling of a network, such as shop_default for
// shop-default. That applies to the flag --network, and to the arguments of the commands below `stellar network`.
func (a *app) acceptDockerNames(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		a.acceptDockerNames(sub)
	}
	flag, run := cmd.Flags().Lookup("network"), cmd.RunE
	switch path := cmd.CommandPath(); {
	case path == "stellar cluster init", path == "stellar network create": // Neither refers to an existing network.
	case strings.HasPrefix(path, "stellar network "):
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			var names []string
			for _, typed := range args {
				names = append(names, a.resolveNetworks(cmd.Context(), typed))
			}
			return a.suggestNetwork(cmd.Context(), run(cmd, names), names...)
		}
	case flag != nil:
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			name := a.resolveNetworks(cmd.Context(), flag.Value.String())
			if err := flag.Value.Set(name); err != nil {
				return err
			}
			return a.suggestNetwork(cmd.Context(), run(cmd, args), name)
		}
	}
}

// resolveNetworks replaces Docker's names with Stellar's names in a comma-separated list of networks. An unknown name
// stays as typed, so that the command's error quotes it.
func (a *app) resolveNetworks(ctx context.Context, list string) string {
	names := strings.Split(list, ",")
	for i, typed := range names {
		isStellarName := ipam.CheckNewNetworkName(typed) == nil || ipam.ReservedNetworkName(typed) != ""
		if isStellarName || !dockerNetworkName.MatchString(typed) {
			continue
		}
		switch known, err := a.networkNames(ctx); {
		case err != nil:
			names[i] = withoutUnderscores(typed)
		case slices.Contains(known, compose.NetworkName(typed)):
			names[i] = compose.NetworkName(typed)
		}
	}
	return strings.Join(names, ",")
}

// withoutUnderscores returns Stellar's name for a Docker name with underscores. Any other name stays as it is.
func withoutUnderscores(typed string) string {
	if strings.Contains(typed, "_") && dockerNetworkName.MatchString(typed) {
		return compose.NetworkName(typed)
	}
	return typed
}

// suggestNetwork improves a command's error if the user has misspelt a network. names holds the network names from the
// command line. If err mentions one of them and a network with a similar name exists, the returned error suggests that
// network in its hint. Otherwise err is returned unchanged.
func (a *app) suggestNetwork(ctx context.Context, err error, names ...string) error {
	failure, ok := errors.AsType[*api.Error](err)
	if !ok || !slices.Contains([]api.Code{api.CodeNotFound, api.CodeInvalid}, failure.Code) {
		return err
	}
	for _, name := range names {
		if name == "" || name == ipam.DefaultNetwork || !strings.Contains(err.Error(), name) {
			continue
		}
		known, _ := a.networkNames(ctx) // Without the list, the error keeps its hint.
		if hint := input.Suggest(name, known, ""); hint != "" {
			return api.Errorf(failure.Code, "%w", err).WithHint(hint)
		}
	}
	return err
}

func (a *app) networkNames(ctx context.Context) (names []string, err error) {
	cl, err := a.dial()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, networkLookupTimeout)
	defer cancel()
	all, err := listNetworks(cl, ctx)
	for _, n := range all {
		names = append(names, n.Name)
	}
	return names, err
}
