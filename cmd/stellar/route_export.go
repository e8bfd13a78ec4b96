package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// exported is one route for a router: to a node's containers, or the zero Via for what nobody has.
type exported struct {
	Destination netip.Prefix `json:"destination"`
	Via         netip.Addr   `json:"via,omitzero"`
	Node        string       `json:"node,omitempty"`
}

// export is the configuration of one router.
type export struct {
	self      string     // ID of the node that answers
	routes    []exported // their gateways are on a link of the router
	withdrawn []exported // of earlier exports, and no longer valid
	// uncertain lead to nodes that name another router address, which may be another machine.
	uncertain []exported
	routers   []netip.Addr // those addresses
}

// current returns the routes that the router is to have.
func (e export) current() []exported { return slices.Concat(e.routes, e.uncertain) }

type routeExport struct {
	app     *app
	format  string
	via     []string
	history string
}

func (a *app) routeExportCommand() *cobra.Command {
	c := &routeExport{app: a}
	cmd := &cobra.Command{
		Use: "export", Short: "Print container routes for an external router", Args: cobra.NoArgs,
		Long: "With these routes on their router, other machines can reach the containers. There is one\n" +
			"route for each subnet of each node on this node's link or behind a router, and blackhole\n" +
			"routes for the rest of each network. On a Linux router, `stellar agent --router` keeps the\n" +
			"routes up to date automatically.\n\n" +
			"The iproute2 and frr formats also delete outdated routes of earlier exports. Exports are\n" +
			"recorded per node in ~/.local/state/stellar, or in the --history file.",
		Example: "  stellar route export >routes        # for a Linux router: ip -force -batch routes\n" +
			"  stellar route export --format frr   # for vtysh -f\n" +
			"  stellar route export --format bird  # a block of bird.conf",
	}
	f := cmd.Flags()
	f.StringVar(&c.format, "format", "iproute2", "route syntax: iproute2, frr, bird or json")
	f.StringSliceVar(&c.via, "via", nil, "ROUTER=NEXTHOP: next hop for the nodes behind another router")
	f.StringVar(&c.history, "history", "", "file that records the exported routes (at most 64 MiB); use one for each router")
	return a.call(cmd, callTimeout, c.run)
}

func (c *routeExport) run(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
	name := strings.ToLower(strings.TrimSpace(c.format))
	format, ok := exportFormats[name]
	if !ok && name != formatJSON {
		return api.Errorf(api.CodeInvalid, "unknown format %q", name).WithHint("use --format iproute2, frr, bird or json")
	}
	nextHops, err := parseNextHops(c.via)
	if err != nil {
		return err
	}
	if err := c.app.refuseOldReplica("the export could delete the routes of running nodes"); err != nil {
		return err
	}
	e, err := readExport(ctx, cl, nextHops)
	if err != nil {
		return err
	}
	if c.app.output == formatJSON || name == formatJSON {
		err = c.app.printResultJSON(stdout, "RouterRoutes", struct {
			Items []exported `json:"items"`
		}{e.current()})
	} else {
		if format.withdraw != nil {
			if e.withdrawn, err = c.record(e, stderr); err != nil {
				return err
			}
		}
		_, err = io.WriteString(stdout, format.text(e))
	}
	if err != nil {
		return err
	}
	for _, router := range e.routers {
		fmt.Fprintf(stderr, "Some nodes use the router %s. If that is not this node's router, add --via %[1]s=NEXTHOP.\n", router)
	}
	fmt.Fprintln(stderr, "Other machines of your LANs reach no container of a network with --allow-from none, the default.\n"+
		"To open a network to private addresses, or to the prefixes that you list in place of private:\n"+
		"  stellar network set default --allow-from private")
	return nil
}

// parseNextHops reads the values of --via: next hops by router.
func parseNextHops(values []string) (map[netip.Addr]netip.Addr, error) {
	out := map[netip.Addr]netip.Addr{}
	for _, v := range values {
		left, right, _ := strings.Cut(v, "=")
		router, _ := netip.ParseAddr(left) // the zero Addr is refused below
		hop, _ := netip.ParseAddr(right)
		if !ipam.ValidRouter(router) || !ipam.ValidRouter(hop) {
			return nil, api.Errorf(api.CodeInvalid, "--via %q is not ROUTER=NEXTHOP", v).WithHint("such as --via 192.168.2.2=10.0.0.2")
		}
		out[router] = hop
	}
	return out, nil
}

// readExport asks the agent for the routes of its node's router.
func readExport(ctx context.Context, cl *client.Client, nextHops map[netip.Addr]netip.Addr) (export, error) {
	nodes, err := cl.Nodes(ctx)
	if err != nil {
		return export{}, err
	}
	known, err := cl.Routes(ctx)
	if err != nil {
		return export{}, err
	}
	subnets, err := cl.Subnets(ctx)
	if err != nil {
		return export{}, err
	}
	settings, err := cl.Settings(ctx)
	if err != nil {
		return export{}, err
	}
	return splitByRouter(exportOf(nodes, known, subnets...), nodes, settings, nextHops)
}

// exportOf returns the routes to this node's subnets, to the nodes that it reaches by its link
// and to those behind a router, then the blackholes. subnets adds those of named networks.
func exportOf(nodes []api.Node, known []api.Route, subnets ...api.Subnet) (out []exported) {
	links := map[string]netip.Addr{}
	for _, n := range nodes {
		if n.Status == api.NodeRemoved {
			continue // a member may have its name by now
		}
		links[n.Name] = n.Link
		if !n.Self || !n.Link.Is4() {
			continue
		}
		if n.Subnet.IsValid() {
			out = append(out, exported{n.Subnet, n.Link, n.Name})
		}
		for _, s := range subnets {
			if s.Node == n.Name && s.State == ipam.Held.String() && s.Subnet != n.Subnet {
				out = append(out, exported{s.Subnet, n.Link, n.Name})
			}
		}
	}
	var blackholes []exported
	for _, r := range known {
		switch {
		case r.Destination.Addr().Is6(): // it stays in the tunnels
		case r.Path == string(routes.Router) && r.Node != "":
			if via := links[r.Node]; via.Is4() {
				out = append(out, exported{r.Destination, via, r.Node})
			}
		case r.State == api.RouteOK && r.Via.IsValid() && r.Node != "":
			out = append(out, exported{r.Destination, r.Via, r.Node})
		case r.Dev == "unreachable" && r.State != api.RouteStray: // as `route ls` names it
			blackholes = append(blackholes, exported{Destination: r.Destination})
		}
	}
	slices.SortFunc(out, func(a, b exported) int { return a.Destination.Compare(b.Destination) })
	// A network of a single subnet has no other addresses, and BIRD takes one route for a prefix.
	blackholes = slices.DeleteFunc(blackholes, func(b exported) bool {
		return slices.ContainsFunc(out, func(r exported) bool { return r.Destination == b.Destination })
	})
	return append(out, blackholes...)
}

// splitByRouter gives the routes to nodes behind other routers their next hops, and sets those
// without one apart: the cluster does not know whether two router addresses are one machine.
func splitByRouter(all []exported, nodes []api.Node, settings []api.Setting, nextHops map[netip.Addr]netip.Addr) (e export, err error) {
	values := map[string]string{}
	for _, s := range settings {
		values[s.Key] = s.Value
	}
	var own netip.Addr
	routerOf := map[string]netip.Addr{}
	for _, n := range nodes {
		router, _ := netip.ParseAddr(values[api.SettingRouter+n.ID]) // zero: it names none
		if n.Status != api.NodeRemoved {
			routerOf[n.Name] = router
		}
		if n.Self {
			e.self, own = n.ID, router
		}
	}
	named := slices.Collect(maps.Values(routerOf))
	for router := range nextHops {
		if router == own || !slices.Contains(named, router) {
			return e, api.Errorf(api.CodeInvalid, "--via: %s is not the router of nodes on another link", router).WithHint("`stellar node set NAME` shows the router of a node")
		}
	}
	for _, r := range all {
		router := routerOf[r.Node]
		if hop, ok := nextHops[router]; ok {
			r.Via = hop
		} else if own.IsValid() && router.IsValid() && router != own {
			e.uncertain, e.routers = append(e.uncertain, r), append(e.routers, router)
			continue
		}
		e.routes = append(e.routes, r)
	}
	slices.SortFunc(e.routers, netip.Addr.Compare)
	e.routers = slices.Compact(e.routers)
	return e, nil
}
