package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/hint"
)

// withServerNames rewrites a refusal that is due to this node's role, so that it names the machines on which the
// command works. It returns any other error unchanged.
func withServerNames(cmd *cobra.Command, cl *client.Client, err error) error {
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Hint != hint.ServersOnly {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), callTimeout)
	defer cancel()
	nodes, _ := cl.Nodes(ctx) // Without the list, the refusal keeps its general hint.
	self := slices.IndexFunc(nodes, func(n api.Node) bool { return n.Self })
	if self < 0 {
		return err
	}
	where := "type the command on " + serversText(nodes)
	if cmd.Parent().Name() == "port" && !cmd.Flags().Changed("node") {
		where += "; if the port is to listen on " + nodes[self].Name + ", add --node " + nodes[self].Name
	}
	if err.Error() != refusal.Error() { // The surrounding text says which part of the command has failed.
		return api.Errorf(refusal.Code, "%w", err).WithHint(where)
	}
	return api.Errorf(refusal.Code, "node %s may not do this", nodes[self].Name).WithHint(where)
}

// maxNamedServers limits the length of a hint in a large cluster.
const maxNamedServers = 3

// serversText names the nodes with the role server, as in "node a or b". It leaves out lost nodes if others remain.
func serversText(nodes []api.Node) string {
	var ready, others []string
	for _, n := range nodes {
		switch {
		case !isServer(n) || n.Status == api.NodeRemoved:
		case n.Status == api.NodeReady:
			ready = append(ready, n.Name)
		default:
			others = append(others, n.Name)
		}
	}
	for _, names := range [][]string{ready, others} {
		if len(names) > 0 {
			return "node " + strings.Join(names[:min(len(names), maxNamedServers)], " or ")
		}
	}
	return "a node that `stellar node ls` shows as leader or server"
}
