package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
)

func (a *app) agentSameMachineCommand() *cobra.Command {
	var flags agentFlags
	cmd := &cobra.Command{
		Use: "same-machine", Short: "Confirm that this machine is the node in its data directory", Args: cobra.NoArgs,
		Long: "The agent refuses a data directory that was created under another /etc/machine-id, and one\n" +
			"with which another machine has run at the same time. If this machine is to be the node, and\n" +
			"no other machine runs with its identity, run this command and then start the agent.",
		Example: "  stellar agent same-machine && systemctl start stellar",
	}
	flags.add(cmd, "data-dir")
	return a.attach(cmd, waitTimeout, func(_ context.Context, _ []string, stdout, _ io.Writer) error {
		cfg, err := flags.resolve(a)
		if err != nil {
			return err
		}
		lock, err := lockExisting(cfg.DataDir)
		if err != nil {
			return err
		}
		defer lock.Close()
		if err := a.confirm("use the node identity in " + cfg.DataDir + " on this machine (it must not run anywhere else)"); err != nil {
			return err
		}
		id, err := membership.BindToMachine(cfg.DataDir)
		if err != nil {
			return err
		}
		if a.output == formatTable || a.output == formatWide {
			_, err = fmt.Fprintf(stdout, "this machine is node %s: %s\n", id.Name, hint.Start(hint.Agent))
		}
		return err
	})
}
