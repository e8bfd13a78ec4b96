package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
)

func (a *app) agentResetCommand() *cobra.Command {
	var flags agentFlags
	cmd := &cobra.Command{
		Use: "reset", Short: "Delete this node's state, to join or create another cluster", Args: cobra.NoArgs,
		Long: "Deletes the node's identity, keys and state, and its interfaces, routes and rules. The\n" +
			"configuration stays. Containers keep running, lose their networks, and get new addresses\n" +
			"after `stellar cluster init` or `stellar cluster join`.\n\n" +
			"It works with or without a running agent. A running agent refuses while the node is a member\n" +
			"of a working cluster of several nodes: use `stellar cluster leave` first. The exception is a\n" +
			"node that reports another cluster at the addresses in cluster.join. It joins that cluster\n" +
			"after the reset.\n\n" +
			"The reset also deletes this machine's external services. If the cluster still lists the node,\n" +
			"join again with --replace NAME.",
		Example: "  stellar agent reset",
	}
	flags.add(cmd, "data-dir", "run-dir")
	return a.attach(cmd, noTimeout, func(ctx context.Context, _ []string, stdout, _ io.Writer) error {
		if err := a.precheck(func() error { return a.checkReset(ctx, &flags) }); err != nil {
			return err
		}
		a.printWarnings(a.externalServiceLosses(ctx, &flags))
		a.printWarnings(a.exitLosses(ctx, &flags))
		if err := a.confirm("delete this node's keys and its copy of the cluster's state, and disconnect its containers"); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.timeout, waitTimeout))
		defer cancel()
		if err := a.reset(ctx, &flags); err != nil {
			return err
		}
		if a.output != formatTable && a.output != formatWide {
			return nil
		}
		_, err := fmt.Fprintln(stdout, "reset; "+a.afterReset(&flags))
		return err
	})
}

// afterReset says how the machine gets into its next cluster.
func (a *app) afterReset(flags *agentFlags) string {
	cfg, err := flags.resolve(a)
	if err != nil || len(cfg.Cluster.Join) == 0 {
		return "next: stellar cluster init, stellar cluster join or stellar cluster restore"
	}
	if marker, err := os.Stat(filepath.Join(cfg.DataDir, cluster.FormerMemberFile)); err == nil && marker.Size() > 0 {
		return "the agent now joins the other cluster in cluster.join; next: stellar status --wait"
	}
	return "next: stellar cluster join, which joins the machines in cluster.join, or stellar cluster restore"
}

// checkReset returns the error with which a running agent would refuse a reset.
func (a *app) checkReset(ctx context.Context, flags *agentFlags) error {
	cfg, err := flags.resolve(a)
	if err != nil || *flags.set["data-dir"] != "" {
		return err
	}
	cl, err := client.New(cfg.SocketAddress())
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, statusErr := cl.Status(ctx)
	_, alone, nodesErr := thisNode(ctx, cl)
	if statusErr != nil || nodesErr != nil {
		return nil // A reset is the remedy for an agent in trouble.
	}
	member, _ := status.Check(cause.CheckMembership)
	isWorking := member.State != api.Err && checkOK(status, api.CheckLeader) == nil
	if isWorking && !alone && !hasRival(status) {
		return recovery.ResetRefusal()
	}
	return nil
}

// hasRival reports whether the agent knows of another cluster that has formed from its cluster.join.
func hasRival(status api.StatusReport) bool {
	list, _ := status.Check(cause.CheckClusterJoin)
	return list.State == api.Err
}

// reset asks the agent to delete the node's state. If no agent runs, reset deletes the state itself. With --data-dir it
// never calls the agent, because the running agent may use a different directory.
func (a *app) reset(ctx context.Context, flags *agentFlags) error {
	cfg, err := flags.resolve(a)
	if err != nil {
		return err
	}
	if *flags.set["data-dir"] == "" {
		a.address = cfg.SocketAddress()
		cl, err := a.connect(ctx, stageSocket)
		if err != nil {
			return err
		}
		defer cl.Close()
		if _, err := cl.Version(ctx); api.CodeOf(err) != api.CodeUnreachable {
			if err := cl.ResetNode(ctx); err != nil {
				return err
			}
			return a.awaitRestart(ctx, cl)
		}
	}
	dir, err := openDataDir(cfg.DataDir) // refuses a directory that is not Stellar's
	if err != nil {
		return err
	}
	if err = atomicfile.Write(filepath.Join(cfg.DataDir, recovery.ResetFile), nil, 0o600); err == nil {
		_, err = finishReset(ctx, cfg)
	}
	return errors.Join(err, dir.Close())
}

// finishReset removes the former cluster's files and network configuration if the data directory contains the reset
// marker. It reports whether the marker was present. The marker is deleted last, so that the next call completes an
// interrupted reset.
func finishReset(ctx context.Context, cfg config.Config) (bool, error) {
	marker := filepath.Join(cfg.DataDir, recovery.ResetFile)
	abandoned, err := os.ReadFile(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err := cleanupNode(ctx, cfg); err != nil {
		return true, err
	}
	// The containers of a managed Docker network keep Docker's addresses, which are in the former subnets.
	if links, err := net.Interfaces(); err == nil && !slices.ContainsFunc(links, isManagedBridgeInUse) {
		// A damaged identity or a full disk must not prevent a reset. Without the statement, an operator ends the quarantine.
		_ = membership.SaveVacated(cfg.DataDir)
	}
	if len(cfg.Cluster.Join) > 0 && hasStore(cfg.DataDir) {
		if err := atomicfile.Write(filepath.Join(cfg.DataDir, cluster.FormerMemberFile), abandoned, 0o600); err != nil {
			return true, err
		}
	}
	kept := []string{
		lockName, formatFile, recovery.ResetFile, cluster.FormerMemberFile, membership.VacatedFile,
		dockernet.RecordFile, dockernet.ConversionFile, dockernet.ConnectionFile, dockernet.DisconnectionFile,
	}
	entries, err := os.ReadDir(cfg.DataDir)
	for _, e := range entries {
		if name := e.Name(); !slices.Contains(kept, name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(cfg.DataDir, name)))
		}
	}
	if err := errors.Join(err, atomicfile.SyncDir(cfg.DataDir)); err != nil {
		return true, err
	}
	return true, errors.Join(os.Remove(marker), atomicfile.SyncDir(cfg.DataDir))
}

// hasStore reports whether the data directory has a store, which may be damaged and set aside.
func hasStore(dataDir string) bool {
	stores, _ := fs.Glob(os.DirFS(dataDir), "raft*") // The pattern is valid.
	return len(stores) > 0
}

// isManagedBridgeInUse reports whether link is the bridge of a managed Docker network with a running container.
func isManagedBridgeInUse(link net.Interface) bool {
	return dockerstate.IsBridgeName(link.Name) && link.Flags&net.FlagRunning != 0
}

// resettingRemoved calls enter, which creates, joins or restores a cluster. A node that was removed from an earlier
// cluster may still hold that cluster's state. If enter fails for that reason, resettingRemoved resets the node and
// calls enter again. It also repeats enter after the agent has restarted for a new host name.
func (a *app) resettingRemoved(ctx context.Context, cl *client.Client, enter func() error) error {
	refusal := enter()
	if errors.Is(refusal, api.ErrRenaming) {
		if err := a.awaitRestart(ctx, cl); err != nil {
			return err
		}
		return enter()
	}
	if api.CodeOf(refusal) != api.CodeConflict {
		return refusal
	}
	losses := append(a.externalServiceLosses(ctx, &agentFlags{}), a.exitLosses(ctx, &agentFlags{})...)
	started, err := cl.ResetRemoved(ctx)
	if api.CodeOf(err) == api.CodeConflict {
		return err
	}
	if !started {
		return refusal
	}
	fmt.Fprintln(a.stderr, "deleting this host's leftovers of its former cluster")
	a.printWarnings(losses)
	if err := a.awaitRestart(ctx, cl); err != nil {
		return err
	}
	return enter()
}

// awaitRestart returns when an agent that has announced its restart answers again. It may have joined a listed cluster by
// then.
func (a *app) awaitRestart(ctx context.Context, cl *client.Client) error {
	return a.poll(ctx, "the agent has not restarted", func(ctx context.Context) error {
		switch _, err := cl.RaftStats(ctx); {
		case err == nil, api.CodeOf(err) == api.CodeNotInitialized:
			return nil
		case api.CodeOf(err) == api.CodeUnreachable:
			return err
		default:
			return notYet{err.Error()}
		}
	})
}
