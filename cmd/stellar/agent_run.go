package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/node"
	"stellar.io/stellar/internal/observe/health"
	"stellar.io/stellar/internal/service/catalog"
)

// agentGCPercent replaces Go's default of 100 unless GOGC is set. The periodic audits fill the
// heap up to its goal, so with the default an idle agent holds several MB more.
const agentGCPercent = 60

// runAgent runs the node in its data directory until ctx ends or a part fails.
func runAgent(ctx context.Context, opts node.Options) (err error) {
	dir, err := openDataDir(opts.Config.DataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	raisePriority(opts.Logger)
	relaxTimers(opts.Logger)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(agentGCPercent)
	}
	opts.Listeners, opts.Hold = health.NewFDStore(), new(node.Hold)
	defer opts.Hold.Close()
	for {
		reset, err := finishReset(ctx, opts.Config)
		if err != nil {
			return fmt.Errorf("delete what is left of the former cluster: %w", err)
		}
		if reset { // the command that asked for it says what comes next
			opts.Config.Init = false
		}
		n, err := node.New(opts)
		if err != nil {
			return err
		}
		if err := n.Run(ctx); !errors.Is(err, membership.ErrRestart) || ctx.Err() != nil {
			return err
		}
	}
}

// agentRestoreExitsCommand is for the service manager, which runs it before each start of the agent.
func (a *app) agentRestoreExitsCommand() *cobra.Command {
	c := &agentCmd{app: a}
	cmd := &cobra.Command{Use: "restore-exits", Short: "Restore the saved rules of the networks with an exit", Args: cobra.NoArgs, Hidden: true}
	c.add(cmd, "data-dir")
	return a.attach(cmd, noTimeout, func(context.Context, []string, io.Writer, io.Writer) error { return c.restoreExits() })
}

// restoreExits locks the networks with an exit without a running agent. If the configuration is invalid, the data
// directory comes from the flag, or is the default directory.
func (c *agentCmd) restoreExits() error {
	dataDir := cmp.Or(*c.set["data-dir"], config.DefaultConfig().DataDir)
	if cfg, err := c.resolve(c.app); err == nil {
		dataDir = cfg.DataDir
	}
	err := node.RestoreExits(dataDir)
	if unusableDir := errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR); err == nil || unusableDir {
		return nil // The agent's own error names an unusable directory.
	}
	return fmt.Errorf("restore the locks of the networks with an exit: %w", err)
}

// cleanupNode ends the DNS server and cleans the host. It goes on past failures and may be repeated.
func cleanupNode(ctx context.Context, cfg config.Config) error {
	return errors.Join(stopDNS(ctx, cfg), node.CleanHost(ctx, cfg), catalog.Clean(cfg.RunDir, cfg.DataDir))
}
