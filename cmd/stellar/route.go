package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/routes"
)

func (a *app) routeCommand() *cobra.Command {
	return group("route", "List, sync and export routes", "", a.routeLsCommand(), a.routeSyncCommand(), a.routeExportCommand())
}

var routeList = listing[api.Route]{
	kind: "RouteList",
	name: func(r api.Route) string { return prefixCell(r.Destination) },
	columns: []column[api.Route]{
		{head: "DESTINATION", cell: func(r api.Route) string { return prefixCell(r.Destination) }},
		{head: "VIA", cell: func(r api.Route) string { return addrCell(r.Via) }},
		{head: "DEV", cell: func(r api.Route) string { return r.Dev }},
		{head: "NODE", cell: func(r api.Route) string { return r.Node }},
		{head: "STATE", cell: func(r api.Route) string { return r.State }},
		{head: "PATH", wide: true, cell: func(r api.Route) string { return r.Path }},
		{head: "WHY", wide: true, cell: func(r api.Route) string { return r.PathReason }},
		{head: "REASON", wide: true, cell: func(r api.Route) string { return r.Reason }},
	},
}

func (a *app) routeLsCommand() *cobra.Command {
	var drift bool
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List Stellar's routes on this node", Args: cobra.NoArgs,
		Long: "STATE is ok, missing, conflict (a foreign route has the same destination and is left\n" +
			"alone), not-adjacent (the peer is not on a link of this node), stray, or unreachable (IPv6\n" +
			"has no path to the peer). -o wide shows the reason.",
		Example: "  stellar route ls\n" +
			"  stellar route ls --drift",
	}
	cmd.Flags().BoolVar(&drift, "drift", false, "read the kernel's routes now and list only the wrong ones; exit code 5 if there are any")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		ask := cl.Routes
		if drift {
			ask = cl.RouteDrift
		}
		items, err := ask(ctx)
		if err != nil {
			return err
		}
		if err := routeList.print(a, stdout, items); err != nil {
			return err
		}
		if drift && len(items) > 0 {
			return api.Errorf(api.CodeUnhealthy, "missing or wrong routes: %d", len(items)).
				WithHint("`stellar route ls --drift -o wide` shows why; `stellar route sync` repairs Stellar's routes")
		}
		a.warnOfMissingTunnels(items)
		return nil
	})
}

// warnOfMissingTunnels names the nodes that only WireGuard could reach, because the default columns show no reasons.
func (a *app) warnOfMissingTunnels(items []api.Route) {
	warned := map[string]bool{}
	for _, r := range items {
		needsTunnel := r.State == api.RouteNotAdjacent && routes.LacksWireGuard(routes.Path(r.Path), r.PathReason)
		if needsTunnel && !warned[r.Node] {
			warned[r.Node] = true
			a.warn("no tunnel to node %s: one of the two nodes has no WireGuard; `stellar check` names the fix", r.Node)
		}
	}
}

var changeList = listing[api.RouteChange]{
	kind: "RouteChangeList",
	name: func(c api.RouteChange) string { return prefixCell(c.Destination) },
	columns: []column[api.RouteChange]{
		{head: "ACTION", cell: func(c api.RouteChange) string { return c.Action }},
		{head: "DESTINATION", cell: func(c api.RouteChange) string { return prefixCell(c.Destination) }},
		{head: "VIA", cell: func(c api.RouteChange) string { return addrCell(c.Via) }},
		{head: "DEV", cell: func(c api.RouteChange) string { return c.Dev }},
		{head: "NODE", cell: func(c api.RouteChange) string { return c.Node }},
		{head: "REASON", wide: true, cell: func(c api.RouteChange) string { return c.Reason }},
	},
}

func (a *app) routeSyncCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "sync", Short: "Repair the kernel's routes now and show the changes", Args: cobra.NoArgs,
		Long: "The agent also repairs routes automatically within 2 s. Only routes with Stellar's mark\n" +
			"are changed. Exit code 5 if a route stays wrong, such as one that a foreign route overrides.",
		Example: "  stellar route sync --dry-run\n" +
			"  stellar route sync",
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the changes without applying them")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		changes, err := cl.SyncRoutes(ctx, dryRun)
		if err != nil {
			return err
		}
		drift, err := cl.RouteDrift(ctx)
		if err != nil {
			return err
		}
		unrepaired := unrepairedRoutes(drift)
		switch tabular := a.output == formatTable || a.output == formatWide; {
		case len(changes) > 0 || !tabular:
			err = changeList.print(a, stdout, changes)
		case unrepaired == nil:
			_, err = fmt.Fprintln(stdout, "all routes are correct")
		}
		if err == nil && dryRun && unrepaired != nil {
			a.warn("%s", unrepaired)
			return nil
		}
		return cmp.Or(err, unrepaired)
	})
}

// maxNamedRoutes limits the length of an error message in a large cluster.
const maxNamedRoutes = 5

// unrepairedRoutes returns an error that names the wrong routes that a sync does not repair, or nil if there are none.
func unrepairedRoutes(drift []api.Route) error {
	var wrong []string
	for _, r := range drift {
		if r.State != api.RouteMissing && r.State != api.RouteStray {
			wrong = append(wrong, fmt.Sprintf("%s (%s)", r.Destination, strings.TrimSuffix(r.State+": "+r.Reason, ": ")))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	count := plural.Count(len(wrong), "route")
	if len(wrong) > maxNamedRoutes {
		wrong = append(wrong[:maxNamedRoutes], "…")
	}
	return api.Errorf(api.CodeUnhealthy, "cannot repair %s: %s", count, strings.Join(wrong, ", ")).WithHint("`stellar check` names the fix")
}
