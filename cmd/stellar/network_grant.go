package main

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) networkAllowCommand() *cobra.Command {
	return a.grantCommand(a.allowNetwork, &cobra.Command{
		Use: "allow FROM TO", Short: "Allow connections from one network to another", Args: cobra.ExactArgs(2),
		Long: "Creates a grant: containers in FROM may connect to containers in TO. Replies are allowed,\n" +
			"but connections from TO to FROM are not.",
		Example: "  stellar network allow staging prod --port 5432\n" +
			"  stellar network allow monitoring prod  # all ports",
	})
}

func (a *app) networkDenyCommand() *cobra.Command {
	return a.grantCommand(a.denyNetwork, &cobra.Command{
		Use: "deny FROM TO", Short: "Revoke a grant and cut its open connections", Args: cobra.ExactArgs(2),
		Example: "  stellar network deny staging prod --port 5432",
	})
}

// grantFunc adds or removes a grant, and prints the result.
type grantFunc func(ctx context.Context, cl *client.Client, g api.NetworkGrant, stdout, stderr io.Writer) error

// grantCommand makes cmd a command that adds or removes the grant FROM TO.
func (a *app) grantCommand(change grantFunc, cmd *cobra.Command) *cobra.Command {
	cmd.ValidArgsFunction = a.completeNetworks
	port := cmd.Flags().String("port", "", "one port, such as 5432 or 53/udp; tcp/5432 and udp/53 mean the same (default: all ports)")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		g, err := api.NetworkGrant{From: args[0], To: args[1], Port: *port}.Grant()
		if err != nil {
			return err
		}
		return change(ctx, cl, api.GrantOf(g), stdout, stderr) // GrantOf spells the port as the agent's list does.
	})
}

func (a *app) allowNetwork(ctx context.Context, cl *client.Client, g api.NetworkGrant, stdout, stderr io.Writer) error {
	earlier := readEarlierNetworks(ctx, cl)
	d, err := cl.AllowNetwork(ctx, g)
	if err != nil {
		return err
	}
	changed := !slices.Contains(earlier.grants, g)
	if !changed {
		noteUnchanged(stderr, "the grant from "+g.From+" to "+g.To+" exists already")
	}
	printNetworkNotices(stderr, d)
	return printObject(a, stdout, "Network", changedNetwork{d, changed}, d.Name, a.grantFields(d))
}

func (a *app) denyNetwork(ctx context.Context, cl *client.Client, g api.NetworkGrant, stdout, stderr io.Writer) error {
	d, err := cl.DenyNetwork(ctx, g)
	if err != nil {
		return err
	}
	printNetworkNotices(stderr, d)
	return printObject(a, stdout, "Network", d, d.Name, a.grantFields(d))
}

// grantFields describes the network to which a grant leads.
func (a *app) grantFields(d api.NetworkDetail) []field {
	if a.output == formatWide {
		return networkFields(d)
	}
	return []field{{"Name", d.Name}, {"Reached by", grantsText(d, false)}}
}

func (a *app) networkGrantsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "grants", Short: "List the grants between networks", Args: cobra.NoArgs,
		Long: "Each grant lets containers in network FROM connect to containers in network TO.",
	}
	list := listing[api.NetworkGrant]{
		kind: "NetworkGrantList",
		name: func(g api.NetworkGrant) string { return g.From + " " + g.To },
		columns: []column[api.NetworkGrant]{
			{head: "FROM", cell: func(g api.NetworkGrant) string { return g.From }},
			{head: "TO", cell: func(g api.NetworkGrant) string { return g.To }},
			{head: "PORT", cell: func(g api.NetworkGrant) string { return cmp.Or(g.Port, "all") }},
		},
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		_, grants, err := cl.Networks(ctx)
		if err != nil {
			return err
		}
		return list.print(a, stdout, grants)
	})
}
