package main

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) networkAllowCommand() *cobra.Command {
	return a.grantCommand((*client.Client).AllowNetwork, &cobra.Command{
		Use: "allow FROM TO", Short: "Allow connections from one network to another", Args: cobra.ExactArgs(2),
		Long: "Creates a grant: containers in FROM may connect to containers in TO. Replies are allowed,\n" +
			"but connections from TO to FROM are not.",
		Example: "  stellar network allow staging prod --port tcp/5432\n" +
			"  stellar network allow monitoring prod  # all ports",
	})
}

func (a *app) networkDenyCommand() *cobra.Command {
	return a.grantCommand((*client.Client).DenyNetwork, &cobra.Command{
		Use: "deny FROM TO", Short: "Revoke a grant and cut its open connections", Args: cobra.ExactArgs(2),
		Example: "  stellar network deny staging prod --port tcp/5432",
	})
}

// grantCommand makes cmd a command that adds or removes the grant FROM TO.
func (a *app) grantCommand(change func(*client.Client, context.Context, api.NetworkGrant) (api.NetworkDetail, error), cmd *cobra.Command) *cobra.Command {
	cmd.ValidArgsFunction = a.completeNetworks
	port := cmd.Flags().String("port", "", "protocol and port, such as tcp/5432 or udp/53 (default: all)")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		g := api.NetworkGrant{From: args[0], To: args[1], Port: *port}
		if _, err := g.Grant(); err != nil {
			return err
		}
		d, err := change(cl, ctx, g)
		if err != nil {
			return err
		}
		if a.output != formatTable {
			return printNetworkChange(a, stdout, stderr, d)
		}
		printNetworkNotices(stderr, d)
		return printObject(a, stdout, "Network", d, d.Name, []field{{"Name", d.Name}, {"Reached by", grantsText(d, false)}})
	})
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
