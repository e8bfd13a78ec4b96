package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/recovery"
)

func (a *app) raftRecoverCommand() *cobra.Command {
	var flags agentFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "recover", Short: "Rebuild the cluster from this node after permanent quorum loss", Args: cobra.NoArgs,
		Long: "Use it when a majority of the voters is gone and will not return:\n\n" +
			"  1. Stop the agents. Agents of followers may keep running: they have no Raft log.\n" +
			"  2. Run this command with --dry-run on every remaining control node.\n" +
			"  3. Among the voters, pick the highest term, then the highest index.\n" +
			"  4. Run this command on that node, and start the agents.\n\n" +
			"The store is copied first. The node becomes the only voter of a new generation. Other nodes\n" +
			"are fenced until they reach it; then they rejoin and reclaim their subnets automatically.\n" +
			"No new subnet is allocated until `stellar cluster end-reclaim`. Running containers keep\n" +
			"their networks.\n\n" +
			"Recover only one node. If no voter is left, copy tls/ca.key from a former voter into the data\n" +
			"directory of a remaining control node, and recover that node. If the only voter's store is\n" +
			"damaged, recover the second control node, and do not remove the damaged one.\n\n" +
			"To go on from a copy of the data directory, stop the agent, put the copy in place, and recover\n" +
			"the node; on a reinstalled machine, first type `stellar agent same-machine`. Never do that\n" +
			"while other voters run, because the node would lose changes that it has confirmed to them.",
		Example: "  stellar raft recover --dry-run\n" +
			"  stellar raft recover",
	}
	flags.add(cmd, "data-dir", "node-name", "listen", "advertise", "run-dir")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show this node's term and index without changing anything")
	return a.attach(cmd, noTimeout, func(ctx context.Context, _ []string, stdout, _ io.Writer) error {
		cfg, err := flags.resolve(a)
		if err != nil {
			return err
		}
		if _, err := os.Stat(cfg.DataDir); errors.Is(err, fs.ErrNotExist) {
			return api.Errorf(api.CodeNotFound, "data directory not found: %w", err).WithHint("give the node's data directory with --data-dir")
		}
		reading, err := lockShared(cfg.DataDir)
		if err != nil {
			return err
		}
		defer reading.Close()
		do := a.recover
		if do == nil {
			do = recovery.Recover
		}
		found, err := do(ctx, cfg, true)
		if err != nil {
			return err
		}
		if dryRun {
			return printRecovery(a, stdout, found)
		}
		err = a.confirm(fmt.Sprintf("make node %s (term %d, index %d) the only voter of cluster %s, lose any later changes on other nodes, and have those nodes rejoin in a new generation",
			found.Node, found.Term, found.Index, found.Cluster))
		if err != nil {
			return err
		}
		if err := reading.Close(); err != nil {
			return err
		}
		writing, err := lockExisting(cfg.DataDir)
		if err != nil {
			return err
		}
		defer writing.Close()
		done, err := do(ctx, cfg, false)
		if err != nil {
			return err
		}
		return printRecovery(a, stdout, done)
	})
}

func printRecovery(a *app, stdout io.Writer, r api.Recovery) error {
	var quorum *api.RaftQuorum
	if r.Done { // Voters counts the voters before the recovery.
		quorum = &api.RaftQuorum{Voters: 1, Answering: 1}
	}
	return printObject(a, stdout, "Recovery", r, r.Node, withQuorum([]field{
		{"Cluster", r.Cluster}, {"Node", r.Node}, {"Term", numberCell(r.Term)}, {"Index", numberCell(r.Index)},
		{"Servers", strconv.Itoa(r.Servers)}, {"Voters", strconv.Itoa(r.Voters)}, {"Generation", strconv.FormatUint(r.Generation, 10)},
		{"Recovered", yesNo(r.Done)}, {"Backup", r.Backup},
	}, quorum))
}
