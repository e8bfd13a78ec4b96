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
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
)

func (a *app) portCommand() *cobra.Command {
	return group("port", "Forward ports of one node to containers on others", "", a.portAddCommand(), a.portLsCommand(), a.portRmCommand())
}

func (a *app) portAddCommand() *cobra.Command {
	var spec api.PortForwardSpec
	cmd := &cobra.Command{
		Use: "add PORT TARGET", Short: "Forward a port of this node to a container on any node", Args: cobra.ExactArgs(2),
		Long: "PORT is [ADDRESS:|private:]PORT[-PORT][/udp], as for published ports. TARGET is\n" +
			"NAME[:PORT[-PORT]]: a container or a service, and by default the same port. The program sees\n" +
			"its clients' addresses.\n\n" +
			"The port is pinned to the target that has the name now. Only that target and its replicas ever\n" +
			"get the port, and it is closed while none of them runs. If another target of that name has\n" +
			"replaced them on their node and in their network, the repeated command asks whether to pin the\n" +
			"port to that target.\n\n" +
			"--pin chooses among several targets of the name, or moves the port to another target, also in\n" +
			"another network. It takes the target's node. If that node has several targets of the name, it\n" +
			"takes NODE/PROJECT, or NODE/NAME for a container or an external service. If nothing of that name\n" +
			"runs yet, NODE/PROJECT means that project's service, and NODE means a container.\n\n" +
			"It serves IPv4 clients only. Like a published port it is open in spite of ufw, but a\n" +
			"provider's firewall must let it through.\n\n" +
			"It first says what becomes public. If TARGET is a proxy that routes by labels, it lists the\n" +
			"proxy's host names with their middlewares, and asks before it opens the port.\n\n" +
			"With --allow-from, the port admits only those clients from outside the cluster. Repeat the\n" +
			"command to replace the list, which cuts the connections of removed clients. Without the flag\n" +
			"the list stays, and --allow-from any removes it.\n\n" +
			"A program of a host, a container in host mode and a LAN device need a name first: see\n" +
			"`stellar service add`. Like a container behind a VPN or on macvlan, they see a private address\n" +
			"in place of each client's, which many programs trust. A port to such a target needs --masquerade,\n" +
			"unless it is at private: or 127.0.0.1. --yes does not imply the flag.\n\n" +
			"A port without --masquerade closes if its target's default route moves to a VPN. The flag\n" +
			"stays until you type --masquerade=false, or pin the port to another target.",
		Example: "  stellar port add 2222 git:22 --network code-default\n" +
			"  stellar port add 27015-27020/udp game\n" +
			"  stellar port add 2222 git:22 --allow-from 203.0.113.7,198.51.100.0/24\n" +
			"  stellar port add 443 traefik --pin home\n" +
			"  stellar port add 5001 nas --masquerade\n" +
			"  stellar port add 127.0.0.1:5432 db",
	}
	cmd.Flags().StringVar(&spec.Network, "network", "", "network of TARGET (default: the only one that has the name)")
	cmd.Flags().StringVar(&spec.Node, "node", "", "node that listens (default: this one)")
	cmd.Flags().StringVar(&spec.Pin, "pin", "", "pin the port to the target at NODE, NODE/PROJECT or NODE/NAME")
	masquerade := cmd.Flags().Bool("masquerade", false, "open the port even if the target sees a private address in place of each client's")
	addAllowFromFlag(cmd, &spec.AllowFrom, "clients outside the cluster that may connect: none, private, any or PREFIX,...; replaces the current list")
	cmd.Flags().BoolVar(&spec.DryRun, "dry-run", false, "only check the port, and say what it would make public")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		selector, err := pinSelector(cmd, spec.Pin)
		if err != nil {
			return err
		}
		spec.Port, spec.Target, spec.Pin = args[0], args[1], selector
		if cmd.Flags().Changed("masquerade") {
			spec.Masquerade = masquerade
		}
		changed, err := a.announcePort(ctx, cl, &spec, stderr)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), cmp.Or(a.timeout, callTimeout)) // The user's time to answer does not count.
		defer cancel()
		f, err := cl.AddPortForward(ctx, spec)
		if err != nil {
			return err
		}
		if !changed && !spec.DryRun {
			noteUnchanged(stderr, "port "+f.Listen()+" of node "+f.Node+" is forwarded to "+f.Destination()+" already")
		}
		a.warnOfPort(stderr, "the port is added, but ", f.Problem)
		a.warnOfPort(stderr, "", f.Warning)
		return a.printAddedPort(stdout, f, spec, changed)
	})
}

// printAddedPort prints the result of `port add`.
func (a *app) printAddedPort(stdout io.Writer, f api.PortForward, spec api.PortForwardSpec, changed bool) error {
	fields := []field{
		{"Node", f.Node}, {"Port", f.Listen() + " (" + portLimits(f) + ")"}, {"Target", f.Destination()}, {"Network", f.Network}, {"Target node", f.TargetNode},
	}
	fields = withField(fields, "Pinned to", f.PinnedTo)
	fields = withField(fields, "Masquerade", yesOrEmpty(f.Masquerade))
	fields = withField(fields, "Allow from", string(cmp.Or(f.AllowFrom, spec.AllowFrom)))
	result := struct {
		api.PortForward
		Changed bool `json:"changed"`
	}{f, changed}
	return printObject(a, stdout, "PortForward", result, f.Listen(), fields)
}

// yesOrEmpty is the cell of an optional column, which is shown only if it has a value.
func yesOrEmpty(set bool) string {
	if set {
		return "yes"
	}
	return ""
}

// portLimits describes what restricts a forwarded port, besides its allow-list. It never says that anyone reaches the
// port, which also depends on the list and on the node's address.
func portLimits(f api.PortForward) string {
	if f.Reach == publish.Anyone {
		return "IPv4 only"
	}
	return f.Reach + ", IPv4 only"
}

func (a *app) warnOfPort(stderr io.Writer, prefix string, f *api.CheckFinding) {
	if f != nil {
		fmt.Fprintf(stderr, "warning: %s%s\n%s\n", prefix, printable(f.Message), a.fixLines(*f))
	}
}

var portList = listing[api.PortForward]{
	kind: "PortForwardList",
	name: api.PortForward.Listen,
	columns: []column[api.PortForward]{
		{head: "NODE", cell: func(f api.PortForward) string { return f.Node }},
		{head: "PORT", cell: api.PortForward.Listen},
		{head: "TARGET", cell: api.PortForward.Destination},
		{head: "NETWORK", cell: func(f api.PortForward) string { return f.Network }},
		{head: "TARGET-NODE", cell: func(f api.PortForward) string { return f.TargetNode }},
		{head: "PINNED-TO", optional: true, cell: func(f api.PortForward) string { return f.PinnedTo }},
		{head: "MASQUERADE", optional: true, cell: func(f api.PortForward) string { return yesOrEmpty(f.Masquerade) }},
		{head: "ALLOW-FROM", optional: true, cell: func(f api.PortForward) string { return string(f.AllowFrom) }},
		{head: "CONTAINER", wide: true, cell: func(f api.PortForward) string { return subjectCell(f.Container) }},
		{head: "ADDRESS", wide: true, cell: func(f api.PortForward) string { return addrCell(f.Address) }},
		{head: "PATH", wide: true, cell: func(f api.PortForward) string { return f.Path }},
		{head: "STATUS", cell: func(f api.PortForward) string { return cmp.Or(f.Problem, &api.CheckFinding{Message: "ok"}).Message }},
		{head: "FIX", wide: true, cell: func(f api.PortForward) string { return cmp.Or(f.Problem, &api.CheckFinding{}).Mend }},
	},
}

func (a *app) portLsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List the forwarded ports of all nodes", Args: cobra.NoArgs,
		Long: "STATUS says why a port does not answer, and -o wide adds the fix. For a closed port, the command\n" +
			"prints how to open it. TCP ports are probed, in a way that their programs do not see.\n" +
			"`stellar ps` lists the ports that containers publish.\n\n" +
			"--public answers what the internet can reach: the forwarded and published ports of the nodes\n" +
			"with a public address, including Docker's, and the host names of the proxies behind them. It\n" +
			"sends no probes. If a node does not answer, it says that the list is incomplete.\n\n" +
			"In its host names, * means any name, ~ begins a regular expression, \"(some requests)\" marks a\n" +
			"rule with further conditions, and \"(refused)\" a router that answers 418. It covers Traefik and\n" +
			"caddy-docker-proxy, and ignores Traefik's constraints and priorities. HIDES-VISITORS marks a\n" +
			"port whose target sees a private address in place of each visitor's.\n\n" +
			"The list does not know firewalls, the ports that a home router or another tunnel opens, or\n" +
			"those of plain nerdctl, podman and Swarm. An incomplete list exits with 0, so a script reads\n" +
			"the JSON fields complete and gaps.",
		Example: "  stellar port ls\n  stellar port ls --public",
	}
	public := cmd.Flags().Bool("public", false, "list everything that the internet can reach")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		if *public {
			return a.listPublicPorts(ctx, cl, stdout, stderr)
		}
		items, err := cl.PortForwards(ctx, api.PortForwardQuery{Probe: true})
		if err != nil {
			return err
		}
		if err := portList.print(a, stdout, items); err != nil || a.output != formatTable {
			return err
		}
		var problems []api.CheckFinding
		for _, f := range items {
			if f.Problem != nil && (f.Problem.Code == cause.PortDropped || f.Problem.Code == cause.HostFilter) {
				problems = append(problems, api.CheckFinding{Message: "a firewall closes port " + f.Listen() + " of node " + f.Node, Mend: f.Problem.Mend, Caveat: f.Problem.Caveat})
			}
			if f.Problem != nil && (f.Problem.Code == cause.PortForward || f.Problem.Code == cause.PortMasquerade) {
				problems = append(problems, api.CheckFinding{Message: "port " + f.Listen() + " of node " + f.Node + ": " + f.Problem.Message, Mend: f.Problem.Mend})
			}
		}
		a.printProblems(stderr, problems)
		return nil
	})
}

func (a *app) portRmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm PORT", Aliases: aliases("rm"), Short: "Remove a forwarded port and cut its open connections", Args: cobra.ExactArgs(1),
		Long: "PORT alone removes the TCP port, and the UDP port of that number if it leads to the same target.\n" +
			"PORT/tcp and PORT/udp remove only that protocol. The command warns if the number stays forwarded\n" +
			"for the other protocol. Any port of a range removes the whole range.",
		Example: "  stellar port rm 2222\n  stellar port rm 27015-27020/udp",
	}
	node := cmd.Flags().String("node", "", "node that listens (default: this one)")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		f, err := cl.RemovePortForward(ctx, *node, args[0])
		if err != nil {
			return err
		}
		a.warnOfPort(stderr, "", f.Problem)
		a.warnOfPort(stderr, "", f.Warning)
		return printObject(a, stdout, "PortForward", f, f.Listen(), []field{{"Removed", f.Listen()}, {"Node", f.Node}, {"Target", f.Destination()}})
	})
}

// pinSelector returns the value of the flag --pin without surrounding spaces. It refuses a flag that is set, but empty.
func pinSelector(cmd *cobra.Command, typed string) (string, error) {
	selector := strings.TrimSpace(typed)
	if cmd.Flags().Changed("pin") && selector == "" {
		return "", api.Errorf(api.CodeInvalid, "--pin is empty").
			WithHint("name the node on which the target runs; `stellar node ls` lists the nodes")
	}
	return selector, nil
}
