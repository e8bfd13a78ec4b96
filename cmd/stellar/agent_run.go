package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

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
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(agentGCPercent)
	}
	opts.Listeners = health.NewFDStore()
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

// cleanupNode ends the DNS server and cleans the host. It goes on past failures and may be repeated.
func cleanupNode(ctx context.Context, cfg config.Config) error {
	return errors.Join(stopDNS(ctx, cfg), node.CleanHost(ctx, cfg), catalog.Clean(cfg.RunDir, cfg.DataDir))
}
