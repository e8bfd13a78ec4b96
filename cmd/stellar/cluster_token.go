package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) clusterTokenCommand() *cobra.Command {
	return group("token", "Manage single-use join tokens", "",
		a.tokenCreateCommand(), a.tokenLsCommand(), a.tokenRevokeCommand())
}

func (a *app) tokenCreateCommand() *cobra.Command {
	var role string
	var ttl time.Duration
	var replace string
	cmd := &cobra.Command{
		Use: "create", Short: "Create a join token for one node", Args: cobra.NoArgs,
		Long: "Prints only the token, which cannot be shown again. Until the token expires, its holder can\n" +
			"join one machine to the cluster, or replace a lost member with\n" +
			"`stellar cluster join --replace NAME`.\n\n" +
			"With --replace NAME, the token replaces that member even if it is alive. The member itself\n" +
			"needs such a token if its certificate has expired and it cannot present its key.\n\n" +
			"A token lasts at most 30 days. If a stranger has used a token for a control node, they may\n" +
			"have the CA's key, so create a new cluster.",
		Example: "  stellar cluster token create >token\n" +
			"  stellar cluster token create --role node --ttl 10m",
	}
	cmd.Flags().StringVar(&role, "role", api.RoleServer, "role of the new member: server for a control node, or node for a worker")
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "how long the token is valid")
	cmd.Flags().StringVar(&replace, "replace", "", "name of the member, dead or alive, that the token may replace")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		if role != api.RoleServer && role != api.RoleNode {
			return api.Errorf(api.CodeInvalid, "--role %q is neither server nor node", role)
		}
		if ttl <= 0 {
			return api.Errorf(api.CodeInvalid, "invalid --ttl %s: must be positive", ttl)
		}
		if err := protectSecretOutput(stdout); err != nil {
			return err
		}
		t, err := cl.CreateToken(ctx, api.TokenSpec{Role: role, TTL: ttl, Replace: replace})
		if err != nil {
			return err
		}
		if replace != "" {
			warnOfClients(ctx, cl, stderr, replace, "will be cut off if a new or reset machine replaces that node")
		}
		closed := closedPortWarning(ctx, cl)
		if closed != "" {
			a.warn("%s", closed)
		}
		if a.output == formatJSON {
			return printJSON(stdout, "Token", struct {
				api.Token
				Secret  string `json:"token"`
				Warning string `json:"warning,omitempty"`
			}{t.Token, t.Secret.Reveal(), closed})
		}
		_, err = fmt.Fprintln(stdout, t.Secret.Reveal())
		return err
	})
}

var tokenList = listing[api.Token]{
	kind: "TokenList",
	name: func(t api.Token) string { return t.ID },
	columns: []column[api.Token]{
		{head: "ID", cell: func(t api.Token) string { return t.ID }},
		{head: "ROLE", cell: func(t api.Token) string { return t.Role }},
		{head: "EXPIRES", cell: func(t api.Token) string { return timeCell(t.Expires) }},
		{head: "USES", cell: func(t api.Token) string { return strconv.Itoa(t.Uses) }},
		{head: "STATE", cell: func(t api.Token) string { return t.State }},
		{head: "NODE", cell: func(t api.Token) string { return t.Node }},
		{head: "REPLACES", wide: true, cell: func(t api.Token) string { return t.Replaces }},
	},
}

func (a *app) tokenLsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "ls", Aliases: aliases("ls"), Short: "List join tokens, without their secrets", Args: cobra.NoArgs}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := cl.Tokens(ctx)
		if err != nil {
			return err
		}
		return tokenList.print(a, stdout, items)
	})
}

func (a *app) tokenRevokeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke ID", Short: "Revoke a join token", Args: cobra.ExactArgs(1),
		Long:    "`stellar cluster token ls` shows the ID. A node that has already joined stays a member.",
		Example: "  stellar cluster token revoke ID",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		if looksLikeToken(args[0]) {
			return api.Errorf(api.CodeInvalid, "the argument is a token, not a token ID").WithHint("`stellar cluster token ls` shows the IDs")
		}
		t, err := cl.RevokeToken(ctx, args[0])
		if err != nil {
			return err
		}
		fields := []field{
			{"ID", t.ID}, {"Role", t.Role}, {"Expires", timeCell(t.Expires)}, {"Uses", strconv.Itoa(t.Uses)}, {"State", t.State}, {"Node", t.Node},
		}
		if t.Replaces != "" {
			fields = append(fields, field{"Replaces", t.Replaces})
		}
		return printObject(a, stdout, "Token", t, t.ID, fields)
	})
}
