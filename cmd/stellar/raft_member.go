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
)

func (a *app) raftTransferCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "transfer-leader [NAME]", Short: "Transfer leadership to another voter", Args: cobra.MaximumNArgs(1), ValidArgsFunction: a.completeNodes,
		Long: "Without NAME, picks the most up-to-date voter. Returns once that voter is the leader.",
		Example: "  stellar raft transfer-leader\n" +
			"  stellar raft transfer-leader server2",
	}
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		var to string
		if len(args) > 0 {
			to = args[0]
		}
		leader, err := cl.TransferLeader(ctx, to)
		if err != nil {
			return err
		}
		body := struct {
			Leader string `json:"leader"`
		}{leader}
		return printObject(a, stdout, "Leader", body, leader, []field{{"Leader", leader}})
	})
}

// memberVerb is a change of one server of Raft.
type memberVerb struct {
	name, short, long string
	asks              bool // also unless it is forced
	action            string
	call              func(*client.Client, context.Context, api.RaftChange) (api.RaftPeer, error)
}

var (
	promote = memberVerb{
		name: "promote", short: "Give a node a vote",
		long: "The control node must be reachable and up to date. Control nodes are normally promoted\n" +
			"automatically, in pairs; this command promotes one now. A worker first becomes a control node,\n" +
			"and keeps its subnet and its containers. A node that the control nodes cannot dial, such as\n" +
			"one behind a NAT, is refused.\n\n" +
			"It also undoes `stellar raft demote` and `stellar raft remove`. Once five or seven control nodes\n" +
			"vote, the leader maintains that number.",
		action: "promote %s although the quorum will have no spare voter", call: (*client.Client).PromotePeer,
	}
	demote = memberVerb{
		name: "demote", short: "Make a voter a non-voter",
		long: "The control node gets no vote until you promote it. If fewer than three voters remain, a spare\n" +
			"control node takes the vote. A leader transfers leadership first. Fails if the remaining voters\n" +
			"would have no quorum.\n\n" +
			"To go from five voters to three, demote two. To move a vote, promote the new node first.",
		action: "demote %s although the quorum may be lost", call: (*client.Client).DemotePeer,
	}
	remove = memberVerb{
		name: "remove", short: "Remove a control node from Raft",
		long: "The node keeps its subnet and its running containers, but receives no more updates, and\n" +
			"attaches no new containers. `stellar cluster join HOST:PORT` on the node brings it back. To\n" +
			"remove it from the cluster, use `stellar node rm`.\n\n" +
			"A leader transfers leadership first. Fails if the remaining voters would have no quorum.",
		asks: true, action: "remove %s from Raft", call: (*client.Client).RemovePeer,
	}
)

// checkRaftTarget returns an error if neither a member of Raft nor a node has the name, or an ID that begins with it.
func checkRaftTarget(ctx context.Context, cl *client.Client, name string) error {
	peers, err := cl.RaftPeers(ctx)
	isTarget := func(p api.RaftPeer) bool { return p.Node == name || strings.HasPrefix(p.ID, name) }
	if err != nil || slices.ContainsFunc(peers, isTarget) {
		return err
	}
	_, err = cl.Node(ctx, name)
	return err
}

func (a *app) raftMemberCommand(v memberVerb) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: v.name + " NAME", Short: v.short, Long: v.long, Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeNodes,
		Example: "  stellar raft " + v.name + " server2",
	}
	cmd.Flags().BoolVar(&force, "force", false, "proceed, if possible, even if quorum would be lost or have no spare voter")
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		if v.asks || force {
			if err := a.precheck(func() error { return checkRaftTarget(ctx, cl, args[0]) }); err != nil {
				return err
			}
			if err := a.confirm(fmt.Sprintf(v.action, args[0])); err != nil {
				return err
			}
		}
		done := a.noteIfSlow("waiting for the leader")
		p, err := v.call(cl, ctx, api.RaftChange{Node: args[0], Force: force})
		done()
		if err != nil {
			return err
		}
		return printPeer(a, stdout, p)
	})
}
