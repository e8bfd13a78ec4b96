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
	"stellar.io/stellar/internal/base/plural"
)

const drainEffectOnNames = "A service's name and its forwarded ports skip the node's replicas, unless no other node\n" +
	"has a ready one. Each container keeps its own name, and open connections go on."

func (a *app) nodeDrainCommand() *cobra.Command {
	var off bool
	cmd := &cobra.Command{
		Use: "drain NAME", Short: "Move traffic off a node, and attach no new containers there", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNodes,
		Long: "Running containers keep their networks. New containers get no network until you run the\n" +
			"command with --off.\n\n" + drainEffectOnNames,
		Example: "  stellar node drain home\n" +
			"  stellar node drain home --off",
	}
	cmd.Flags().BoolVar(&off, "off", false, "stop draining: attach new containers, and put the node's replicas back in DNS")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		n, err := cl.DrainNode(ctx, args[0], !off)
		if err != nil {
			return err
		}
		if !off {
			fmt.Fprintln(stderr, drainEffectOnNames)
		}
		return printNode(a, stdout, n)
	})
}

type nodeRm struct {
	app         *app
	force, dead bool
}

func (a *app) nodeRmCommand() *cobra.Command {
	c := &nodeRm{app: a}
	cmd := &cobra.Command{
		Use: "rm NAME", Aliases: []string{"remove"}, Short: "Remove a node from the cluster", ValidArgsFunction: a.completeNodes,
		Long: "Fails while containers on the node have addresses, and says how to release them, such as\n" +
			"with `stellar docker disconnect`. --force removes the node anyway, withdraws its routes, and\n" +
			"quarantines its subnet, because its containers may still use the addresses.\n\n" +
			"It first lists what the cluster loses with the node, such as its forwarded ports.\n\n" +
			"With --force --dead, you confirm that the machine is switched off, so its subnet can be\n" +
			"reused. This also ends the quarantine of a node that was removed earlier. If a running\n" +
			"node has taken that node's name, NAME means the removed node.\n\n" +
			"If a removed machine comes back, its new containers get no network until it joins again.",
		Example: "  stellar node rm home\n" +
			"  stellar node rm home --force --dead  # the machine is gone",
		Args: func(cmd *cobra.Command, args []string) error {
			if c.dead && !c.force {
				return api.Errorf(api.CodeInvalid, "--dead needs --force").WithHint(api.HintRepeat("--force"))
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
	}
	cmd.Flags().BoolVar(&c.force, "force", false, "remove the node even if it has endpoints or is unreachable; quarantines its subnet")
	cmd.Flags().BoolVar(&c.dead, "dead", false, "with --force: confirm that the machine is off, and free its subnet")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *nodeRm) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
	n, err := c.target(ctx, cl, args[0])
	if err != nil {
		return err
	}
	removal := api.NodeRemoval{Node: n.ID, Force: c.force, Dead: c.dead}
	if err := c.app.precheck(func() error { return cl.CheckRemoval(ctx, removal) }); err != nil {
		return err
	}
	departure{node: n, force: c.force, dead: c.dead}.warnOfLosses(ctx, cl, stderr)
	if err := c.app.confirm(c.action(n)); err != nil {
		return err
	}
	got, err := cl.RemoveNode(ctx, removal)
	if err != nil {
		return err
	}
	return printRemoval(c.app, stdout, got)
}

// target returns the node that the operator means by a name or an ID.
func (c *nodeRm) target(ctx context.Context, cl *client.Client, name string) (api.Node, error) {
	if !c.dead {
		return cl.Node(ctx, name)
	}
	all, err := cl.Nodes(ctx)
	if err != nil {
		return api.Node{}, err
	}
	namesakes := slices.DeleteFunc(all, func(n api.Node) bool { return n.Name != name })
	if len(namesakes) < 2 {
		return cl.Node(ctx, name)
	}
	return deadNamesake(namesakes)
}

// deadNamesake picks the node that --dead means among several nodes of one name. At most one of them is a member,
// and the others were removed. A member that answers is never picked.
func deadNamesake(namesakes []api.Node) (api.Node, error) {
	candidates := slices.DeleteFunc(namesakes, func(n api.Node) bool {
		return !slices.Contains([]string{api.NodeRemoved, api.NodeLost, api.NodeUnknown}, n.Status)
	})
	if len(candidates) == 1 {
		return candidates[0], nil
	}
	var commands []string
	for _, n := range candidates {
		which := "the " + n.Status + " node"
		if n.Subnet.IsValid() {
			which += " with the subnet " + n.Subnet.String()
		}
		commands = append(commands, fmt.Sprintf("for %s: `stellar node rm %s --force --dead`", which, n.ID))
	}
	return api.Node{}, api.Errorf(api.CodeConflict, "%d nodes with the name %s may be dead", len(candidates), candidates[0].Name).
		WithHint(strings.Join(commands, "; "))
}

// action says what the removal will do.
func (c *nodeRm) action(n api.Node) string {
	switch {
	case c.dead && n.Status == api.NodeRemoved:
		return fmt.Sprintf("end the quarantine of the removed node %s, which you confirm is dead: %s", n.Name, subnetFate(n, "becomes free at once, with all its addresses"))
	case c.dead:
		return fmt.Sprintf("permanently remove node %s, which you confirm is dead: %s", n.Name, subnetFate(n, "becomes free at once, with all its addresses"))
	case c.force:
		return fmt.Sprintf("permanently remove node %s, although it may still run containers: %s", n.Name, subnetFate(n, "is quarantined and not reused"))
	}
	return fmt.Sprintf("permanently remove node %s: %s", n.Name, subnetFate(n, "becomes free"))
}

// subnetFate says what will happen to a node's subnet.
func subnetFate(n api.Node, fate string) string {
	if !n.Subnet.IsValid() {
		return "it has no subnet"
	}
	return fmt.Sprintf("its subnet %s (%s) %s", n.Subnet, plural.Count(n.Endpoints, "endpoint"), fate)
}

func printRemoval(a *app, stdout io.Writer, r api.Removal) error {
	fields := []field{
		{"Removed", r.Node}, {"ID", r.ID}, {"Subnet", prefixCell(r.Subnet)}, {"Subnet state", r.SubnetState},
	}
	fields = withQuorum(fields, r.Quorum)
	for _, w := range r.Warnings {
		fields = append(fields, field{"Warning", w})
	}
	return printObject(a, stdout, "Removal", r, r.Node, fields)
}
