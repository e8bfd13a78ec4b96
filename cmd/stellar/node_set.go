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
		Use: "set NAME [router=ADDRESS]", Short: "Change a setting of one node, or show all", Args: cobra.RangeArgs(1, 2), ValidArgsFunction: a.completeNodes,
		Long: "router=192.168.2.2  packets for other nodes' containers go to this infrastructure router,\n" +
			"                    by one route for the whole network. Nodes that name a router reach\n" +
			"                    each other by it.\n" +
			"router=             there is a route to each other node",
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
