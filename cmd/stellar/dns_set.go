package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/dns/zone"
)

func (a *app) dnsSetCommand() *cobra.Command {
	var pin string
	cmd := &cobra.Command{
		Use: "set NAME ADDRESS...|NAME", Short: "Create or replace a static DNS record", Args: cobra.MinimumNArgs(2),
		Long: "Containers on all nodes can then resolve NAME or NAME.stellar.internal. The record points\n" +
			"to IPv4 or IPv6 addresses, or to one other name. A container with the same name in the\n" +
			"client's network takes precedence.\n\n" +
			"A record that points to a container or a service is pinned to that target and its replicas.\n" +
			"It never leads to a namesake. If the target is down, repeating the command pins the\n" +
			"record to the running target of that name.\n\n" +
			"NAME may lie under your own domain, and may be a wildcard. Laptops, phones and the\n" +
			"containers that reach the target then get the record in place of the public address. Other\n" +
			"types of records, such as MX and TXT, stay public. If the last label of NAME is a network,\n" +
			"NAME is a name in that network.\n\n" +
			"A wildcard does not cover the domain itself. It does cover names that your home router serves,\n" +
			"so choose a domain that only the proxy uses. HTTPS and SVCB records of such a name are hidden,\n" +
			"because they could lead a browser to the public address.",
		Example: "  stellar dns set printer 192.168.1.7\n" +
			"  stellar dns set db.default orders-db.default.stellar.internal\n" +
			"  stellar dns set orders db.default --pin home/shop\n" +
			"  stellar dns set '*.home.example.com' traefik.proxy",
	}
	cmd.Flags().StringVar(&pin, "pin", "", "pin the record to the target at NODE, NODE/PROJECT or NODE/NAME")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		selector, err := pinSelector(cmd, pin)
		if err != nil {
			return err
		}
		return a.setRecord(ctx, cl, args, selector, stdout, stderr)
	})
}

func (a *app) setRecord(ctx context.Context, cl *client.Client, args []string, pin string, stdout, stderr io.Writer) error {
	if zone.MayBePublic(args[0]) {
		args[1] = a.withStellarNetwork(ctx, args[1])
	}
	records, err := zone.ParseRecord(args[0], args[1:])
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	earlier := readEarlierSettings(ctx, cl)
	settings, err := cl.ChangeSetting(ctx, api.Setting{Key: api.SettingName + args[0], Value: strings.Join(args[1:], " "), Pin: pin})
	if err != nil {
		return err
	}
	records = asStored(records, settings)
	changed := !isSameSetting(earlier, settings, api.SettingName+records[0].PublicName())
	if !changed {
		noteUnchanged(stderr, "the record "+records[0].PublicName()+" has this value already")
	}
	if err := a.printRecords(stdout, records, changed); err != nil {
		return err
	}
	if zone.MayBePublic(args[0]) {
		explainRecord(ctx, cl, records[0], settings, stderr)
	}
	for _, s := range settings {
		switch {
		case s.Key != api.SettingName+records[0].PublicName():
		case s.Warning != nil:
			a.printProblems(stderr, []api.CheckFinding{*s.Warning})
		case s.Owner.Node != "":
			fmt.Fprintf(stderr, "The record is pinned to %s.\n", s.Owner)
		}
	}
	return nil
}

// printRecords prints the result of `dns set`.
func (a *app) printRecords(stdout io.Writer, records []zone.Record, changed bool) error {
	var items []dnsAnswer
	for _, r := range records {
		if !zone.IsWildcard(r.Name) {
			items = append(items, dnsAnswer{strings.TrimSuffix(r.Name, "."), r.Type(), r.Value()})
		}
		if r.Override {
			items = append(items, dnsAnswer{r.PublicName(), r.Type(), r.Value()})
		}
	}
	if a.output != formatJSON {
		return answerList.print(a, stdout, items)
	}
	return a.printResultJSON(stdout, answerList.kind, struct {
		Items   []dnsAnswer `json:"items"`
		Changed bool        `json:"changed"`
	}{nonNil(items), changed})
}

// explainRecord says who gets a record whose typed name may be a public one.
func explainRecord(ctx context.Context, cl *client.Client, record zone.Record, settings []api.Setting, stderr io.Writer) {
	networks, grants, err := cl.Networks(ctx)
	if err != nil { // The record is set already, so the command must not fail.
		fmt.Fprintf(stderr, "warning: cannot tell which networks get the record: %v\n", err)
		return
	}
	recordNotice{record: record, settings: settings, networks: networks, grants: grants}.print(stderr)
}

// withStellarNetwork replaces Docker's name of a network at the end of a target, as in app.shop_default. An override
// would otherwise look for that target in the public DNS.
func (a *app) withStellarNetwork(ctx context.Context, target string) string {
	network := zone.LastLabel(target)
	container, found := strings.CutSuffix(target, "."+network)
	if !found || !strings.Contains(network, "_") {
		return target
	}
	return container + "." + a.resolveNetworks(ctx, network)
}

// asStored returns the records of one name as the agent has stored them. The agent decides whether they are an override,
// and completes an override's target.
func asStored(typed []zone.Record, settings []api.Setting) []zone.Record {
	name := typed[0].PublicName()
	i := slices.IndexFunc(settings, func(s api.Setting) bool { return s.Key == api.SettingName+name })
	if i < 0 || !settings[i].Override {
		return typed
	}
	stored, err := zone.ParseRecord(name, strings.Fields(settings[i].Value))
	if err != nil || len(stored) == 0 {
		return typed
	}
	for i := range stored {
		stored[i].Override = true
	}
	return stored
}

func (a *app) dnsRmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Remove a static DNS record", Args: cobra.ExactArgs(1),
		Example: "  stellar dns rm printer",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) error {
		name, err := zone.ParseRecordName(args[0])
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
