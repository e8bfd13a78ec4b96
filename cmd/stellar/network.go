package main

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

func (a *app) networkCommand() *cobra.Command {
	cmd := group("network", "Manage isolated networks and the access between them",
		"A container joins a network with `stellar run --network NAME` or the label\n"+
			"stellar.io/network=NAME. All traffic within a network is allowed. Traffic between networks\n"+
			"is blocked, except for published ports and grants (`stellar network allow`).")
	return withSections(cmd,
		titled("Networks", a.networkCreateCommand(), a.networkLsCommand(), a.networkInspectCommand(), a.networkSetCommand(), a.networkRmCommand()),
		titled("Access between networks", a.networkAllowCommand(), a.networkDenyCommand(), a.networkGrantsCommand()))
}

func (a *app) networkCreateCommand() *cobra.Command {
	var subnet, exit string
	var spec api.NetworkSpec
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a network", Args: cobra.ExactArgs(1),
		Long: "When the command returns, every node has a subnet of the network; nodes that join later\n" +
			"get one too. Without --subnet, the network takes a free part of the cluster's range, with\n" +
			"room for 64 nodes if possible. A network inside that range grows when it is full.\n\n" +
			"With --docker, a compose stack on any machine, also one of Portainer, joins the network by\n" +
			"`networks: {default: {name: NAME, external: true}}`.",
		Example: "  stellar network create staging\n" +
			"  stellar network create backend --internal\n" +
			"  stellar network create proxy --docker --discovery\n" +
			"  stellar network create lab --subnet 10.99.0.0/16 --subnet-prefix 24",
	}
	f := cmd.Flags()
	f.StringVar(&subnet, "subnet", "", "IP range of the whole network, such as 10.99.0.0/16")
	f.IntVar(&spec.SubnetPrefix, "subnet-prefix", 0, "prefix length of each node's subnet (default 26: 61 containers per node; 24 with --docker)")
	f.BoolVar(&spec.Internal, "internal", false, "block traffic from the network to outside the cluster")
	f.BoolVar(&spec.Docker, "docker", false, "also create it in Docker on every node, for docker run --network and external: true")
	f.BoolVar(&spec.Discovery, "discovery", false, discoveryUsage)
	f.StringVar(&exit, "exit", "", exitFlagUsage)
	f.StringSliceVar(&spec.Namespaces, "allow-namespace", nil, "containerd namespaces that may use the network, or \"*\" for all (default: default, and Docker's moby)")
	addAllowFromFlag(cmd, &spec.AllowFrom, allowFromUsage+" (default none)")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		spec.Name = args[0]
		if !spec.Docker { // With --docker, Docker's network would not get the name that the user has typed.
			spec.Name = withoutUnderscores(spec.Name)
		}
		if subnet != "" {
			var err error
			if spec.Subnet, err = netip.ParsePrefix(subnet); err != nil {
				return api.Errorf(api.CodeInvalid, "invalid --subnet %q: use a prefix like 10.99.0.0/16", subnet)
			}
		}
		if cmd.Flags().Changed("exit") {
			var err error
			if spec.Exit, err = parseExit(exit); err != nil {
				return err
			}
		}
		announceExit(stderr, spec.Exit)
		earlier := readEarlierNetworks(ctx, cl)
		d, err := cl.CreateNetwork(ctx, spec)
		if err != nil {
			return err
		}
		changed := !earlier.hasNetwork(d.Network)
		if !changed {
			noteUnchanged(stderr, "network "+d.Name+" exists already with these settings")
		}
		if spec.Subnet.IsValid() {
			noteOutsideRange(ctx, cl, d.Subnet, stderr)
		}
		printNetworkNotices(stderr, d)
		err = printObject(a, stdout, "Network", changedNetwork{d, changed}, d.Name, networkFields(d))
		if spec.Discovery {
			printDiscoverySetup(stderr, d)
		}
		return err
	})
}

// printNetworkChange prints a changed network, and the nodes that have not applied the change yet.
func printNetworkChange(a *app, stdout, stderr io.Writer, d api.NetworkDetail) error {
	printNetworkNotices(stderr, d)
	return printNetwork(a, stdout, d)
}

// printNetworkNotices prints the agent's notice about a change, and names the nodes that have not applied it yet.
func printNetworkNotices(stderr io.Writer, d api.NetworkDetail) {
	for line := range strings.Lines(d.Notice) {
		fmt.Fprintln(stderr, printable(strings.TrimSuffix(line, "\n")))
	}
	if late := d.Late(); len(late) > 0 {
		fmt.Fprintf(stderr, "Not there yet: %s. These nodes will apply the change automatically; `stellar network inspect %s` shows why they are late.\n", printable(strings.Join(late, ", ")), d.Name)
	}
}

func printNetwork(a *app, stdout io.Writer, d api.NetworkDetail) error {
	return printObject(a, stdout, "Network", d, d.Name, networkFields(d))
}

func networkFields(d api.NetworkDetail) []field {
	fields := []field{
		{"Name", d.Name}, {"Subnet", subnetsText(d.Subnets, ", ")}, {"Per node", "/" + strconv.Itoa(d.SubnetPrefix)}, {"Way out", yesNo(!d.Internal)},
		{"Allow from", string(d.AllowFrom)}, {"Namespaces", strings.Join(d.Namespaces, ", ")}, {"Nodes", strconv.Itoa(d.Nodes)}, {"Used", strconv.Itoa(d.Used)},
		{"Reaches", grantsText(d, true)}, {"Reached by", grantsText(d, false)},
	}
	fields = withField(fields, "Exit", d.Exit)
	fields = withField(fields, "Project", project.Shown(d.Project))
	if d.Docker {
		fields = withField(fields, "Docker", "on every node that runs it")
	}
	fields = withField(fields, "Discovery", discoveryText(d))
	return withField(fields, "IPv6 subnet", subnetsText(d.IPv6Subnets, ", "))
}

func subnetsText(subnets []netip.Prefix, separator string) string {
	var out []string
	for _, p := range subnets {
		out = append(out, p.String())
	}
	return strings.Join(out, separator)
}

// grantsText lists the networks that d reaches, or those that reach it.
func grantsText(d api.NetworkDetail, from bool) string {
	var out []string
	for _, g := range d.Grants {
		if (g.From == d.Name) != from {
			continue
		}
		other := g.From
		if from {
			other = g.To
		}
		if g.Port != "" {
			other += " " + g.Port
		}
		out = append(out, other)
	}
	return strings.Join(out, ", ")
}

func networkList() listing[api.Network] {
	return listing[api.Network]{
		kind: "NetworkList",
		name: func(n api.Network) string { return n.Name },
		columns: []column[api.Network]{
			{head: "NAME", cell: func(n api.Network) string { return n.Name }},
			{head: "SUBNET", cell: func(n api.Network) string { return subnetsText(n.Subnets, ",") }},
			{head: "NODES", cell: func(n api.Network) string { return strconv.Itoa(n.Nodes) }},
			{head: "USED", cell: func(n api.Network) string { return strconv.Itoa(n.Used) }},
			{head: "WAY OUT", cell: func(n api.Network) string { return yesNo(!n.Internal) }},
			{head: "NAMESPACES", cell: func(n api.Network) string { return strings.Join(n.Namespaces, ",") }},
			{head: "ALLOW FROM", cell: func(n api.Network) string { return string(n.AllowFrom) }},
			{head: "PROJECT", cell: func(n api.Network) string { return project.Shown(n.Project) }},
			{head: "EXIT", optional: true, cell: func(n api.Network) string { return n.Exit }},
			{head: "IPV6", optional: true, cell: func(n api.Network) string { return subnetsText(n.IPv6Subnets, ",") }},
		},
	}
}

func (a *app) networkLsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List networks", Args: cobra.NoArgs,
		Long: "NODES counts the nodes with a subnet of the network, and USED its addresses in use.\n" +
			"NAMESPACES are the containerd namespaces that may use it. ALLOW FROM are the sources outside\n" +
			"the cluster that may connect to its container addresses. A network with a compose PROJECT is\n" +
			"removed with that project. EXIT is the node from whose address the network reaches the internet.",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		all, _, err := cl.Networks(ctx)
		if err != nil {
			return err
		}
		return networkList().print(a, stdout, all)
	})
}

func networkNodes() listing[api.NetworkNode] {
	return listing[api.NetworkNode]{
		kind: "NetworkNodeList",
		name: func(n api.NetworkNode) string { return n.Node },
		columns: []column[api.NetworkNode]{
			{head: "NODE", cell: func(n api.NetworkNode) string { return n.Node }},
			{head: "SUBNET", cell: func(n api.NetworkNode) string { return prefixCell(n.Subnet) }},
			{head: "USED", cell: func(n api.NetworkNode) string { return strconv.Itoa(n.Used) }},
			{head: "CURRENT", cell: func(n api.NetworkNode) string { return yesNo(n.Current) }},
			{head: "REASON", cell: func(n api.NetworkNode) string { return n.Reason }},
			{head: "IPV6", optional: true, cell: func(n api.NetworkNode) string { return prefixCell(n.IPv6Subnet) }},
		},
	}
}

func (a *app) networkInspectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "inspect NAME", Short: "Show a network and which nodes have applied its latest change", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNetworks,
		Long:    "A node that was offline applies all missed changes in one step when it returns.",
		Example: "  stellar network inspect staging",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		d, err := cl.Network(ctx, args[0])
		if err != nil {
			return err
		}
		if err := printNetwork(a, stdout, d); err != nil || a.output != formatTable && a.output != formatWide {
			return err
		}
		fmt.Fprintln(stdout)
		return networkNodes().print(a, stdout, d.Members)
	})
}

func (a *app) networkSetCommand() *cobra.Command {
	var internal, discovery bool
	var namespaces []string
	var allowFrom ipam.AllowFrom
	var addSubnet, exit string
	var subnetPrefix int
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Change a network's access rules, size, exit or discovery", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNetworks,
		Long: "Running containers stay in the network, even if their namespace is no longer allowed.\n" +
			"--internal also sets --allow-from none, unless you give other sources.\n\n" +
			"The socket of --discovery is /run/stellar/discovery/NETWORK/docker.sock. Mount its directory,\n" +
			"because the agent may replace the socket. It lists no environment variables. A proxy with a\n" +
			"public port serves each labelled container that joins the network later.",
		Example: "  stellar network set staging --allow-namespace default,team-a --internal=false\n" +
			"  stellar network set default --allow-from private,203.0.113.0/24\n" +
			"  stellar network set proxy --discovery\n" +
			"  stellar network set mail-default --exit server\n" +
			"  stellar network set big --add-subnet 10.98.0.0/16",
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "block traffic from the network to outside the cluster; --internal=false allows it")
	cmd.Flags().StringSliceVar(&namespaces, "allow-namespace", nil, "containerd namespaces that may use the network, or \"*\" for all; replaces the current list")
	addAllowFromFlag(cmd, &allowFrom, allowFromUsage+"; replaces the current list")
	cmd.Flags().BoolVar(&discovery, "discovery", false, discoveryUsage+"; --discovery=false removes the socket")
	cmd.Flags().StringVar(&exit, "exit", "", exitFlagUsage+"; none removes the exit")
	cmd.Flags().StringVar(&addSubnet, "add-subnet", "", "add an IP range to a full network that cannot grow automatically, such as 10.98.0.0/16")
	cmd.Flags().IntVar(&subnetPrefix, "subnet-prefix", 0, "new prefix length of each node's subnet; reconnects this node's containers, and no other node may have any")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		change := api.NetworkChange{Name: args[0], Namespaces: namespaces, AllowFrom: allowFrom, SubnetPrefix: subnetPrefix}
		if cmd.Flags().Changed("internal") {
			change.Internal = &internal
		}
		if cmd.Flags().Changed("discovery") {
			change.Discovery = &discovery
		}
		if cmd.Flags().Changed("exit") {
			node, err := parseExit(exit)
			if err != nil {
				return err
			}
			change.Exit = &node
		}
		var err error
		if change.AddSubnet, err = netip.ParsePrefix(addSubnet); err != nil && addSubnet != "" {
			return api.Errorf(api.CodeInvalid, "invalid --add-subnet %q: use a prefix like 10.98.0.0/16", addSubnet)
		}
		changesAccess := change.Internal != nil || len(change.Namespaces) > 0 || change.AllowFrom != ""
		changesSize := addSubnet != "" || subnetPrefix != 0
		changesSettings := change.Discovery != nil || change.Exit != nil
		if !changesAccess && !changesSize && !changesSettings {
			return api.Errorf(api.CodeInvalid, "nothing to change: give --internal, --allow-namespace, --allow-from, --discovery, --exit, --add-subnet or --subnet-prefix")
		}
		if change.Exit != nil {
			announceExit(stderr, *change.Exit)
		}
		d, err := cl.SetNetwork(ctx, change)
		if err != nil {
			return err
		}
		if !d.Subnet.IsValid() { // The network was removed earlier, and only its exit was left.
			return printObject(a, stdout, "Network", d, d.Name, []field{{"Name", d.Name}, {"Exit", "none"}})
		}
		if addSubnet != "" {
			noteOutsideRange(ctx, cl, change.AddSubnet, stderr)
		}
		err = printNetworkChange(a, stdout, stderr, d)
		if change.Exit != nil {
			warnOfExit(stderr, d)
		}
		if discovery {
			printDiscoverySetup(stderr, d)
		}
		return err
	})
}

// checkRemovable returns an error if even --force cannot remove the network.
func checkRemovable(ctx context.Context, cl *client.Client, name string) error {
	if name == ipam.DefaultNetwork {
		return api.Errorf(api.CodeInvalid, "%s is the cluster's default network and cannot be removed", name)
	}
	_, err := cl.Network(ctx, name)
	return err
}

func (a *app) networkRmCommand() *cobra.Command {
	force := false
	cmd := &cobra.Command{
		Use: "rm NAME", Aliases: aliases("rm"), Short: "Remove a network and its grants", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNetworks,
		Long:    "Fails while containers have addresses in the network, unless you pass --force.",
		Example: "  stellar network rm staging",
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove the network even if it is in use; its containers are detached")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		if force {
			if err := a.precheck(func() error { return checkRemovable(ctx, cl, args[0]) }); err != nil {
				return err
			}
			if err := a.confirm("remove network " + printable(args[0]) + " and detach all its containers"); err != nil {
				return err
			}
		}
		before, _, _ := cl.Networks(ctx) // The list is only needed for a note.
		if err := cl.RemoveNetwork(ctx, args[0], force); err != nil {
			return err
		}
		if note := keptExitNote(before, args[0]); note != "" {
			fmt.Fprintln(stderr, printable(note))
		}
		return printObject(a, stdout, "Network", struct {
			Name string `json:"name"`
		}{args[0]}, args[0], []field{{"Removed", args[0]}})
	})
}

// completeNetworks offers the names of the networks to the shell.
func (a *app) completeNetworks(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 && cmd.Name() != "allow" && cmd.Name() != "deny" {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return complete(a, cmd, listNetworks, networkList().name)
}

func listNetworks(cl *client.Client, ctx context.Context) ([]api.Network, error) {
	all, _, err := cl.Networks(ctx)
	return all, err
}
