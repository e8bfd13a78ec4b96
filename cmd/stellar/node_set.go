package main

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) nodeSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set NAME [router=ADDRESS]", Short: "Show or change a node's settings", Args: cobra.RangeArgs(1, 2), ValidArgsFunction: a.completeNodes,
		Long: "Without a setting, shows all settings of the node.\n\n" +
			"  router=ADDRESS  send traffic for other nodes' containers to this infrastructure router,\n" +
			"                  with one route for the whole network\n" +
			"  router=         keep one route for each other node (default)\n\n" +
			"Nodes that have a router reach each other through it.",
		Example: "  stellar node set home\n" +
			"  stellar node set home router=192.168.2.2",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		n, err := cl.Node(ctx, args[0])
		if err != nil {
			return err
		}
		var list []api.Setting
		if len(args) == 1 {
			list, err = cl.Settings(ctx)
		} else {
			key, value, ok := strings.Cut(args[1], "=")
			if !ok || strings.ToLower(strings.TrimSpace(key)) != "router" {
				return api.Errorf(api.CodeInvalid, "%q is not router=ADDRESS", args[1]).WithHint("stellar node set " + n.Name + " router=192.168.2.2")
			}
			list, err = cl.ChangeSetting(ctx, api.Setting{Key: api.SettingRouter + n.ID, Value: strings.TrimSpace(value)})
		}
		if err != nil {
			return err
		}
		own := api.Setting{Key: "router"}
		if i := slices.IndexFunc(list, func(s api.Setting) bool { return s.Key == api.SettingRouter+n.ID }); i >= 0 {
			own.Value = list[i].Value
		}
		return settingList.print(a, stdout, []api.Setting{own})
	})
}
