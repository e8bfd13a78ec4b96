package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

var ipv6On = api.Setting{Key: api.SettingIPv6, Value: "on"}

// opensToIPv6 reports whether switching IPv6 on lets IPv6 clients reach a published port.
func opensToIPv6(p api.PublishedPort) bool {
	return !p.HostAddress.IsValid() || p.HostAddress.Is6() && !p.HostAddress.IsLoopback()
}

// confirmIPv6 prints the published ports that ipv6=on would open to IPv6 clients. It asks for confirmation if there is
// such a port, or if a node does not report its ports.
func (a *app) confirmIPv6(ctx context.Context, cl *client.Client, stderr io.Writer) error {
	settings, err := cl.Settings(ctx)
	if err != nil || slices.Contains(settings, ipv6On) {
		return err
	}
	all, silent, err := cl.AllEndpoints(ctx, "")
	if err != nil {
		return err
	}
	var rows []string
	for _, e := range all {
		for _, p := range e.Ports {
			if opensToIPv6(p) {
				rows = append(rows, fmt.Sprintf("  %s\t%s\t%s", printable(e.Node), printable(cmp.Or(e.Name, idCell(e.Container))), printable(p.String())))
			}
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(stderr, "These published ports will open to IPv6 clients. A firewall that filters only IPv4 does not protect them:")
		tw := tabwriter.NewWriter(stderr, 0, 0, 3, ' ', 0)
		for _, row := range rows {
			fmt.Fprintln(tw, row)
		}
		if err := tw.Flush(); err != nil {
			return err
		}
	}
	for _, n := range silent {
		fmt.Fprintln(stderr, printable(fmt.Sprintf("warning: the published ports of node %s will open too, and cannot be listed: %s", n.Node, n.Error)))
	}
	if len(rows)+len(silent) == 0 {
		return nil
	}
	return a.confirm("open published ports to IPv6 clients")
}
