package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/docker"
)

func (a *app) dockerCommand() *cobra.Command {
	cmd := group("docker", "Connect, list and revert Docker networks",
		"`connect` adds a running Docker network to the cluster, and changes nothing in Docker.\n"+
			"`stellar compose up` connects a project's existing networks too, and creates the new ones with\n"+
			"the cluster's addresses. `revert` undoes both.")
	cmd.AddCommand(a.dockerConnectCommand(), a.dockerDisconnectCommand(), a.dockerListCommand(), a.dockerRevertCommand())
	return cmd
}

func (a *app) dockerRevertCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "revert", Short: "Give this machine's Docker networks their original settings", Args: cobra.NoArgs,
		Long: "Restarts the running containers in the restored networks, where they reach no other machine.\n" +
			"Connected networks are disconnected, which restarts nothing.\n" +
			"The command names Stellar's override files and the services of other machines, and starts\n" +
			"none of those services. It needs no leader. `stellar compose up -d` moves a project back in.",
		Example: "  stellar docker revert --dry-run\n" +
			"  stellar docker revert",
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show which containers would restart, and change nothing")
	return a.callAt(stageSocket, cmd, noTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		path := engine.Find()[engine.Docker]
		if path == "" {
			return api.Errorf(api.CodeNotFound, "docker is not in $PATH").WithHint("with nerdctl, type `stellar compose down` in each project")
		}
		r, err := docker.Revert(ctx, a.engineEnv(), cl, path, dryRun)
		if err != nil {
			return err
		}
		say := func(format string, args ...any) { fmt.Fprintln(stdout, printable(fmt.Sprintf(format, args...))) }
		switch a.output {
		case formatJSON:
			return errors.Join(printJSON(stdout, "DockerReversion", r), r.Err())
		case formatName:
			for _, n := range r.Networks {
				say("%s", n.Name)
			}
			for _, n := range r.Disconnected {
				say("%s", n.Name)
			}
		default:
			r.Describe(say)
		}
		return r.Err()
	})
}
