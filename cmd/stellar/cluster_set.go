package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// setTimeout leaves time to ask all nodes before a change.
const setTimeout = 3 * callTimeout

var settingList = listing[api.Setting]{
	kind: "SettingList",
	name: func(s api.Setting) string { return s.Key },
	columns: []column[api.Setting]{
		{head: "KEY", cell: func(s api.Setting) string { return s.Key }},
		{head: "VALUE", cell: func(s api.Setting) string { return s.Value }},
	},
}

func (a *app) clusterSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set [KEY=VALUE]", Short: "Show or change cluster-wide settings", Args: cobra.MaximumNArgs(1),
		Long: "Without an argument, shows all settings.\n\n" +
			"  encrypt=auto        encrypt container traffic, except on a LAN with private addresses\n" +
			"  encrypt=remote      encrypt container traffic, except on a LAN with any addresses\n" +
			"  encrypt=always      encrypt all container traffic between nodes, or drop it\n" +
			"  ipv6=on|off         give containers IPv6 addresses too, running ones included\n" +
			"  ipv6-prefix=PREFIX  take them from this unique local prefix, not a random one\n\n" +
			"ipv6=on first lists the published ports that will open to IPv6 clients, and asks.\n\n" +
			"encrypt=always first tests the tunnels, and warns about node pairs that it would cut off.\n\n" +
			"relay is the node that forwards packets between two nodes behind NATs. The cluster\n" +
			"chooses it.\n\n" +
			"A container's IPv6 address is the cluster's /96 followed by its IPv4 address. A host or a\n" +
			"container that has IPv6 disabled keeps it so. The line between two nodes must carry packets of\n" +
			"1340 bytes, or their fragments.\n\n" +
			"Connections between containers survive a change of encrypt. Those from a host to another\n" +
			"node's containers time out, so reload a proxy that runs directly on a host.",
		Example: "  stellar cluster set\n" +
			"  stellar cluster set encrypt=always\n" +
			"  stellar cluster set ipv6=on",
	}
	return a.call(cmd, setTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		if len(args) == 0 {
			list, err := cl.Settings(ctx)
			if err != nil {
				return err
			}
			return settingList.print(a, stdout, withoutNames(list))
		}
		key, value, ok := strings.Cut(strings.ToLower(strings.TrimSpace(args[0])), "=")
		if !ok {
			return api.Errorf(api.CodeInvalid, "%q is not KEY=VALUE", args[0]).WithHint("stellar cluster set encrypt=always")
		}
		setting := api.Setting{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value)}
		if setting == (api.Setting{Key: "encrypt", Value: "always"}) {
			warnOfCutPairs(ctx, cl, stderr)
		}
		if setting == ipv6On {
			if err := a.confirmIPv6(ctx, cl, stderr); err != nil {
				return err
			}
			var cancel context.CancelFunc // the user's time to answer does not count
			ctx, cancel = context.WithTimeout(cmd.Context(), cmp.Or(a.timeout, setTimeout))
			defer cancel()
		}
		list, err := cl.ChangeSetting(ctx, setting)
		if err != nil {
			return err
		}
		return settingList.print(a, stdout, withoutNames(list))
	})
}

// warnOfCutPairs prints the nodes and pairs that encrypt=always will cut off. It takes at most
// two thirds of the time that ctx has left, and its failure does not stop the change.
func warnOfCutPairs(ctx context.Context, cl *client.Client, stderr io.Writer) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*2/3)
		defer cancel()
	}
	warn := func(format string, args ...any) {
		fmt.Fprintln(stderr, printable("warning: "+fmt.Sprintf(format, args...)))
	}
	report, err := cl.ProbeTunnels(ctx, true)
	if err != nil {
		warn("the tunnels were not tested: %v", err)
		return
	}
	for _, n := range report.Silent {
		warn("node %s may keep sending unencrypted traffic: %s", n.Node, n.Error)
	}
	for _, p := range report.Pairs {
		warn("containers on %s and %s will not reach each other: %s", p.Node, p.Peer, p.Problem)
	}
	if len(report.Pairs) > 0 {
		fmt.Fprintln(stderr, "`stellar check` says how to fix that; to undo: stellar cluster set encrypt=auto")
	}
}

// withoutNames leaves out what `stellar dns set` and `stellar node set` have set.
func withoutNames(all []api.Setting) []api.Setting {
	return slices.DeleteFunc(all, func(s api.Setting) bool {
		return strings.HasPrefix(s.Key, api.SettingName) || strings.HasPrefix(s.Key, api.SettingRouter)
	})
}
