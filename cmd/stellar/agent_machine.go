package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/cluster/membership"
)

func (a *app) agentSameMachineCommand() *cobra.Command {
	var flags agentFlags
	cmd := &cobra.Command{
		Use: "same-machine", Short: "Go on with the data directory after this machine's id has changed",
		Long: "The agent refuses a data directory that was made under another /etc/machine-id, for\n" +
			"a copy must not speak for the node that it was copied from. Type this where the\n" +
			"machine is the same and its id alone is new; then start the agent.",
		Args: cobra.NoArgs,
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
		if err := a.confirm("go on as the node in " + cfg.DataDir + ", which runs nowhere else"); err != nil {
			return err
		}
		id, err := membership.BindToMachine(cfg.DataDir)
		if err != nil {
			return err
		}
		if a.output == formatTable || a.output == formatWide {
			_, err = fmt.Fprintf(stdout, "this machine is node %s: systemctl start stellar\n", id.Name)
		}
		return err
	})
}
