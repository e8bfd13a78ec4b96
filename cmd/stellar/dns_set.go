package main

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/dns"
)

func (a *app) dnsSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set NAME ADDRESS...|NAME", Short: "Give a name to something else than a container", Args: cobra.MinimumNArgs(2),
		Long: "Containers on all nodes then reach it as NAME, or NAME." + strings.TrimSuffix(dns.Domain, ".") + ". A container of\n" +
			"that name in the same network goes first. The name stands for the addresses, IPv4 or\n" +
			"IPv6, or for one other name:\n\n" +
			"  stellar dns set printer 192.168.1.7\n" +
			"  stellar dns set db.default orders-db.default.stellar.internal",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		records, err := dns.ParseRecord(args[0], args[1:])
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
	cmd := &cobra.Command{Use: "rm NAME", Short: "Take a name back that was set", Args: cobra.ExactArgs(1)}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) error {
		name, err := dns.ParseName(args[0])
		if err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
		key := api.SettingName + name
		all, err := cl.Settings(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(s api.Setting) bool { return s.Key == key }) {
			return api.Errorf(api.CodeNotFound, "nobody has set %q", name).WithHint("`stellar dns ls -o wide` shows where names come from: only those of SOURCE record are set")
		}
		_, err = cl.ChangeSetting(ctx, api.Setting{Key: key})
		return err
	})
}
