package main

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/dns/zone"
)

func (a *app) dnsSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set NAME ADDRESS...|NAME", Short: "Create or replace a static DNS record", Args: cobra.MinimumNArgs(2),
		Long: "Containers on all nodes can then resolve NAME or NAME.stellar.internal. The record points\n" +
			"to IPv4 or IPv6 addresses, or to one other name. A container with the same name in the\n" +
			"client's network takes precedence.",
		Example: "  stellar dns set printer 192.168.1.7\n" +
			"  stellar dns set db.default orders-db.default.stellar.internal",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		records, err := zone.ParseRecord(args[0], args[1:])
		if err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
		if _, err := cl.ChangeSetting(ctx, api.Setting{Key: api.SettingName + args[0], Value: strings.Join(args[1:], " ")}); err != nil {
			return err
		}
		var items []dnsAnswer
		for _, r := range records {
			items = append(items, dnsAnswer{strings.TrimSuffix(r.Name, "."), r.Type(), r.Value()})
		}
		return answerList.print(a, stdout, items)
	})
}

func (a *app) dnsRmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Remove a static DNS record", Args: cobra.ExactArgs(1),
		Example: "  stellar dns rm printer",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) error {
		name, err := zone.ParseName(args[0])
		if err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
		key := api.SettingName + name
		all, err := cl.Settings(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(s api.Setting) bool { return s.Key == key }) {
			return api.Errorf(api.CodeNotFound, "no static record %q", name).WithHint("only names with SOURCE record in `stellar dns ls -o wide` can be removed")
		}
		_, err = cl.ChangeSetting(ctx, api.Setting{Key: key})
		return err
	})
}
