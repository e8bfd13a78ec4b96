package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/node"
)

// defaultMemberWait is the default for --wait. After a restore, the agent itself waits for nodes that joined after the
// backup was taken. This value is longer than the agent's wait.
const defaultMemberWait = 25 * time.Second

type clusterRestore struct {
	app *app
	agentFlags
	wait time.Duration

	file   []byte
	backup *recovery.Backup
}

func (a *app) clusterRestoreCommand() *cobra.Command {
	c := &clusterRestore{app: a}
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Rebuild a control node from a backup", Args: cobra.ExactArgs(1),
		Long: "FILE comes from `stellar cluster backup`; - reads standard input. Run the command as root\n" +
			"on a machine without a cluster, or on the original control node if its store is damaged. Host\n" +
			"name and address may differ from the original's. If the cluster still has a leader, the\n" +
			"command asks for confirmation.\n\n" +
			"The control node becomes the only voter of a new generation. The other nodes then reclaim their\n" +
			"subnets, and the agent ends the reclaim phase once all of them have done so.\n\n" +
			"`stellar status` names the machines that have not answered. No machine can join and no network\n" +
			"can be created until they answer or are removed, or until `stellar cluster end-reclaim`.\n\n" +
			"With cluster.join, restore on the reinstalled machine that made the backup. If the other\n" +
			"machines have formed a second cluster meanwhile, type `stellar agent reset` on each.\n\n" +
			"A running agent restores with its own configuration. If no agent runs, the command writes\n" +
			"to the data directory given by the configuration and flags; start the agent afterwards.\n\n" +
			"FILE has at most 4 GiB.",
		Example: "  stellar cluster restore /var/backups/stellar.backup",
	}
	c.add(cmd, "data-dir", "node-name", "listen", "advertise", "run-dir")
	cmd.Flags().DurationVar(&c.wait, "wait", defaultMemberWait, "how long to wait for the other nodes; the agent keeps waiting afterwards")
	return a.attach(cmd, noTimeout, c.run)
}

func (c *clusterRestore) run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if err := c.read(args[0]); err != nil {
		return err
	}
	cfg, err := c.resolve(c.app)
	if err != nil {
		return err
	}
	cl, err := client.New(cfg.SocketAddress())
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := c.replaceFounded(ctx, cl, cfg); err != nil {
		return err
	}
	got, running, err := c.restore(ctx, cl, cfg, c.app.yes)
	if err == nil && got.Leader != "" {
		if err := c.app.confirm(fmt.Sprintf("restore while control node %s still runs the cluster (that control node will be fenced, and changes since %s may be lost)",
			got.Leader, c.backup.Created.Format(time.RFC3339))); err != nil {
			return err
		}
		got, running, err = c.restore(ctx, cl, cfg, true)
	}
	if err != nil {
		return err
	}
	for _, w := range got.Warnings {
		fmt.Fprintf(stderr, "warning: %s\n", printable(w))
	}
	pending := "start the agent: " + hint.Start(hint.Agent).Quoted() + "; `stellar status` then lists the nodes that have not answered"
	if running {
		fmt.Fprintf(stderr, "node %s is restored; waiting for the other nodes\n", got.Node)
		if pending, err = c.awaitMembers(ctx, cl, &got); err != nil {
			return err
		}
		listing, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if _, err := c.app.reportAccess(listing, cl, stderr); err != nil {
			fmt.Fprintf(stderr, "warning: cannot list the active clients and grants: %s\n", printable(err.Error()))
		}
	}
	return c.print(stdout, got, pending)
}

// read loads and validates the whole backup file, so that a damaged file is rejected before anything changes.
func (c *clusterRestore) read(path string) error {
	var file bytes.Buffer
	b, err := input.Interruptible(func() (*recovery.Backup, error) {
		f := c.app.stdin
		if path != "-" {
			var err error
			if f, err = os.Open(path); err != nil {
				return nil, err
			}
			defer f.Close()
		}
		if err := checkBackupSize(f); err != nil {
			return nil, err
		}
		return recovery.ReadBackup(io.TeeReader(f, &file))
	})
	namesFile := errors.Is(err, input.ErrContent)
	if api.CodeOf(err) == api.CodeInvalid && !namesFile {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err == nil {
		c.file, c.backup = file.Bytes(), b
	}
	return err
}

// restore asks the agent to restore the backup. If no agent is running, restore writes to the data directory itself.
func (c *clusterRestore) restore(ctx context.Context, cl *client.Client, cfg config.Config, force bool) (got api.RestoredServer, running bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	_, unreachable := cl.Version(ctx)
	spec := api.RestoreSpec{Force: force}
	if *c.set["data-dir"] != "" {
		spec.DataDir = cfg.DataDir
	}
	// If the user has selected an agent by address, do not fall back to the default data directory, which may belong to
	// a different agent.
	named := c.app.address != "" || c.app.getenv("STELLAR_ADDRESS") != ""
	defaultAgentIsDown := api.CodeOf(unreachable) == api.CodeUnreachable && !named
	if spec.DataDir != "" || defaultAgentIsDown {
		dir, err := openDataDir(cfg.DataDir)
		if err == nil {
			if _, err = finishReset(ctx, cfg); err == nil {
				got, err = node.Restore(ctx, cfg, c.backup, force)
			}
			return got, false, errors.Join(err, dir.Close())
		}
		if unreachable != nil || api.CodeOf(err) != api.CodeConflict {
			return got, false, err
		}
	}
	if unreachable != nil {
		return got, false, unreachable
	}
	err = c.app.resettingRemoved(ctx, cl, func() (err error) {
		got, err = cl.RestoreBackup(ctx, c.file, spec)
		return err
	})
	if errors.Is(err, context.Canceled) {
		err = api.Errorf(api.CodeUnknownOutcome, "interrupted: the control node is either fully restored or unchanged").WithHint("`stellar status` shows whether it was restored")
	}
	return got, true, err
}

// awaitMembers waits until the other nodes have reclaimed their subnets from the restored server. If that takes longer
// than --wait, it returns the agent's description of the remaining work.
func (c *clusterRestore) awaitMembers(ctx context.Context, cl *client.Client, got *api.RestoredServer) (pending string, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout+c.wait)
	defer cancel()
	var deadline time.Time
	err = c.app.poll(ctx, "the control node is restored, but its agent is not up", func(ctx context.Context) error {
		stats, err := cl.RaftStats(ctx)
		if api.CodeOf(err) == api.CodeConflict { // The old agent, whose store is damaged, has not exited yet.
			return notYet{err.Error()}
		}
		if err != nil {
			return err
		}
		report, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(c.wait)
		}
		check, waiting := report.Check(cause.CheckRestore)
		if check.State == api.Err {
			problem, fix := check.Parts()
			return api.Errorf(api.CodeConflict, "%s", problem).WithHint(fix)
		}
		got.Node, got.Generation, pending = report.Node, stats.Generation, check.Reason
		if waiting && time.Now().Before(deadline) {
			return notYet{pending}
		}
		return nil
	})
	if errors.Is(err, context.Canceled) {
		err = api.Errorf(api.CodeInternal, "interrupted: the control node is restored, and its agent keeps waiting for the other nodes").WithHint("`stellar status` shows the progress")
	}
	return pending, err
}

func (c *clusterRestore) print(stdout io.Writer, got api.RestoredServer, pending string) error {
	got.Warnings = nonNil(got.Warnings)
	body := struct {
		api.RestoredServer
		Created  time.Time `json:"backupCreated"`
		Finished bool      `json:"finished"`
		Pending  string    `json:"pending,omitempty"`
	}{got, c.backup.Created, pending == "", pending}
	fields := []field{
		{"Cluster", got.Cluster}, {"Node", got.Node}, {"Address", got.Address}, {"Backup of", body.Created.Format(time.RFC3339)},
		{"Generation", strconv.FormatUint(got.Generation, 10)}, {"Finished", yesNo(body.Finished)},
	}
	if pending != "" {
		fields = append(fields, field{"Next", pending})
	}
	return printObject(c.app, stdout, "RestoredServer", body, got.Node, fields)
}
