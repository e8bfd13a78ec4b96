package main

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) nodeCommand() *cobra.Command {
	return group("node", "Manage the machines of the cluster", "",
		a.nodeAddCommand(), a.nodeLsCommand(), a.nodeInspectCommand(), a.nodeSetCommand(), a.nodeDrainCommand(), a.nodeRmCommand())
}

var nodeList = listing[api.Node]{
	kind: "NodeList",
	name: func(n api.Node) string { return n.Name },
	columns: []column[api.Node]{
		{head: "NODE", cell: func(n api.Node) string {
			if n.Self {
				return n.Name + "*"
			}
			return n.Name
		}},
		{head: "ADDRESS", cell: func(n api.Node) string { return n.Address }},
		{head: "SUBNET", cell: func(n api.Node) string { return prefixCell(n.Subnet) }},
		{head: "STATUS", cell: func(n api.Node) string { return n.Status }},
		{head: "ROLE", cell: func(n api.Node) string { return n.Role }},
		{head: "ENDPOINTS", cell: func(n api.Node) string { return strconv.Itoa(n.Endpoints) }},
		{head: "VERSION", cell: func(n api.Node) string { return n.Version }},
		{head: "ID", wide: true, cell: func(n api.Node) string { return n.ID }},
		{head: "EPOCH", wide: true, cell: func(n api.Node) string { return n.Epoch }},
		{head: "MODE", wide: true, cell: func(n api.Node) string { return n.Mode }},
		{head: "PATH", wide: true, cell: func(n api.Node) string { return n.Path }},
		{head: "MACHINE", wide: true, cell: func(n api.Node) string { return n.Machine }},
		{head: "RTT", wide: true, cell: roundTripCell},
		{head: "LAST-ANSWER", wide: true, cell: lastAnswerCell},
	},
}

func roundTripCell(n api.Node) string {
	if n.RoundTripMs == 0 {
		return ""
	}
	return strconv.FormatFloat(n.RoundTripMs, 'f', 2, 64) + "ms"
}

func lastAnswerCell(n api.Node) string {
	switch {
	case n.Path == "":
		return ""
	case n.LastAnswerMs == 0:
		return "never"
	}
	return (time.Duration(n.LastAnswerMs) * time.Millisecond).Round(time.Second).String()
}

func (a *app) nodeLsCommand() *cobra.Command {
	var fresh freshness
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List nodes (* marks this node)", Args: cobra.NoArgs,
		Long: "STATUS is one of:\n\n" +
			"  ready, joining, draining\n" +
			"  lost      does not answer\n" +
			"  unknown   neither a control node nor a probe can tell\n" +
			"  fenced    was removed, or belongs to an older generation\n" +
			"  removed   listed while its subnet is quarantined\n\n" +
			"ROLE is one of:\n\n" +
			"  leader    the control node that leads Raft\n" +
			"  server    a control node; stellar raft peers lists those that vote\n" +
			"  node      a worker, which never gets a vote automatically\n" +
			"  follower  a worker outside Raft, which receives the state from a control node\n" +
			"  router    forwards packets between nodes and runs no containers\n\n" +
			"-o wide adds the PATH from this node to each peer and the results of its probes: whether the\n" +
			"MACHINE is alive, dead or unknown, the round-trip time, and the time since the last answer.\n\n" +
			"STATUS describes the agent, and MACHINE the containers' path. If a node is lost and alive, its\n" +
			"agent is stopped. If it is ready and dead, the path is broken, as by a closed UDP port.",
		Example: "  stellar node ls\n" +
			"  stellar node ls -o wide",
	}
	fresh.add(cmd)
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := fresh.of(cl).Nodes(ctx)
		if err != nil {
			return err
		}
		return nodeList.print(a, stdout, items)
	})
}

func (a *app) nodeInspectCommand() *cobra.Command {
	var fresh freshness
	cmd := &cobra.Command{
		Use: "inspect NAME", Short: "Show the details of a node", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNodes,
		Long:    "NAME is a node's name, ID or ID prefix.",
		Example: "  stellar node inspect home",
	}
	fresh.add(cmd)
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		n, err := fresh.of(cl).Node(ctx, args[0])
		if err != nil {
			return err
		}
		return printNode(a, stdout, n)
	})
}

func printNode(a *app, stdout io.Writer, n api.Node) error {
	return printObject(a, stdout, "Node", n, n.Name, []field{
		{"Node", n.Name}, {"ID", n.ID}, {"Address", n.Address}, {"Status", n.Status}, {"Role", n.Role}, {"Subnet", prefixCell(n.Subnet)},
		{"Epoch", n.Epoch}, {"Mode", n.Mode}, {"Endpoints", strconv.Itoa(n.Endpoints)}, {"Version", n.Version}, {"This node", yesNo(n.Self)},
	})
}
