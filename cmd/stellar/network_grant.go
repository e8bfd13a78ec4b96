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
		Use: "allow FROM TO", Short: "Let containers of one network open connections to another's", Args: cobra.ExactArgs(2),
		Long:    "The containers of TO answer, and open none to FROM.",
		Example: "  stellar network allow staging prod --port tcp/5432",
	})
}

func (a *app) networkDenyCommand() *cobra.Command {
	return a.grantCommand((*client.Client).DenyNetwork, &cobra.Command{
		Use: "deny FROM TO", Short: "End what `allow` lets through, open connections too", Args: cobra.ExactArgs(2),
	})
}

// grantCommand makes cmd a command that adds or removes the grant FROM TO.
func (a *app) grantCommand(change func(*client.Client, context.Context, api.NetworkGrant) (api.NetworkDetail, error), cmd *cobra.Command) *cobra.Command {
	cmd.ValidArgsFunction = a.completeNetworks
	port := cmd.Flags().String("port", "", "this port alone, such as tcp/5432 or udp/53; by default all")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		g := api.NetworkGrant{From: args[0], To: args[1], Port: *port}
		if _, err := g.Grant(); err != nil {
			return err
		}
		d, err := change(cl, ctx, g)
		if err != nil {
			return err
		}
		return printNetworkChange(a, stdout, stderr, d)
	})
}

func (a *app) networkGrantsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "grants", Short: "List what is let through between networks", Args: cobra.NoArgs,
		Long: "Containers of the network FROM may open connections to those of the network TO.",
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
