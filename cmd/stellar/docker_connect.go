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
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/docker"
)

func (a *app) dockerConnector(cl *client.Client, dryRun bool) docker.Connector {
	return docker.Connector{Env: a.engineEnv(), Client: cl, Docker: engine.Find()[engine.Docker], DryRun: dryRun}
}

func (a *app) dockerConnectCommand() *cobra.Command {
	var dryRun, join bool
	cmd := &cobra.Command{
		Use: "connect NETWORK...", Short: "Connect running Docker networks to the cluster", Args: cobra.MinimumNArgs(1),
		ValidArgsFunction: a.completeDockerNetworks(api.DockerPlain),
		Long: "Each container of the network gets a second interface, by which it reaches the network's\n" +
			"containers on other machines. So does each container that starts later. No container restarts,\n" +
			"and Docker's addresses and settings stay as they are. The command asks first if\n" +
			"other machines already have the network, or if its discovery would show the containers.\n\n" +
			"If the cluster has the network and this machine's Docker does not, the command creates it.",
		Example: "  stellar docker connect proxy notes_default\n" +
			"  stellar docker connect shop_default --join",
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show which containers would be connected, and change nothing")
	cmd.Flags().BoolVar(&join, "join", false, "merge the compose project with the project of that name on other machines")
	return a.call(cmd, noTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		r, err := a.dockerConnector(cl, dryRun).Connect(ctx, args, join)
		if err != nil {
			return err
		}
		return a.printConnectionReport(stdout, "DockerConnection", r)
	})
}

func (a *app) dockerDisconnectCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "disconnect NETWORK...", Short: "Disconnect Docker networks from the cluster", Args: cobra.MinimumNArgs(1),
		ValidArgsFunction: a.completeDockerNetworks(api.DockerConnected),
		Long: "Removes Stellar's interfaces from the network's containers, which keep running. The command\n" +
			"needs no leader. A Stellar network that `connect` has created is removed with its last machine.\n\n" +
			"If a proxy reads the network's discovery socket, give it Docker's socket first. A program that\n" +
			"listens only on its Stellar address needs a restart afterwards. To make the network a managed\n" +
			"one, type `docker compose down`, disconnect it, and type `stellar compose up -d`.",
		Example: "  stellar docker disconnect proxy",
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show which containers would be disconnected, and change nothing")
	return a.callAt(stageSocket, cmd, noTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		r, err := a.dockerConnector(cl, dryRun).Disconnect(ctx, args)
		if err != nil {
			return err
		}
		return a.printConnectionReport(stdout, "DockerDisconnection", r)
	})
}

func (a *app) printConnectionReport(w io.Writer, kind string, r docker.ConnectionReport) error {
	switch a.output {
	case formatJSON:
		return printJSON(w, kind, r)
	case formatName:
		for _, n := range r.Networks {
			fmt.Fprintln(w, printable(n.Name))
		}
	default:
		r.Describe(func(format string, args ...any) { fmt.Fprintln(w, printable(fmt.Sprintf(format, args...))) })
	}
	return nil
}

func (a *app) dockerListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List this machine's Docker networks", Args: cobra.NoArgs,
		Long: "A plain network stays on this machine. The containers of a connected network have a second\n" +
			"interface in its Stellar network. A managed network has the Stellar network's addresses.\n" +
			"CONTAINERS are the running containers. A connected network is marked as absent while Docker\n" +
			"has no network with its name, as after `docker compose down`. The command needs no leader.",
	}
	return a.callAt(stageSocket, cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		a.askReplicaState(ctx)
		list, err := a.dockerConnector(cl, false).List(ctx)
		if err != nil {
			return err
		}
		for _, n := range list {
			if n.Problem != "" {
				a.warn("%s", n.Problem)
			}
		}
		a.noteEmptyNetworks(ctx, cl, list)
		return dockerNetworkList().print(a, stdout, list)
	})
}

func dockerNetworkList() listing[api.DockerNetwork] {
	return listing[api.DockerNetwork]{
		kind: "DockerNetworkList",
		name: func(n api.DockerNetwork) string { return n.Name },
		columns: []column[api.DockerNetwork]{
			{head: "NAME", cell: func(n api.DockerNetwork) string { return n.Name }},
			{head: "STATE", cell: dockerStateCell},
			{head: "STELLAR NETWORK", cell: func(n api.DockerNetwork) string { return n.Network }},
			{head: "CONTAINERS", cell: func(n api.DockerNetwork) string { return strings.Join(n.Containers, ",") }},
			{head: "STOPPED", wide: true, cell: func(n api.DockerNetwork) string { return strings.Join(n.Stopped, ",") }},
		},
	}
}

func dockerStateCell(n api.DockerNetwork) string {
	switch {
	case n.Missing:
		return string(n.State) + " (absent)"
	case n.State == api.DockerConnected && n.Problem != "":
		return string(n.State) + " (suspended)"
	}
	return string(n.State)
}

// completeDockerNetworks offers the shell the user-defined Docker networks that have the given state.
func (a *app) completeDockerNetworks(state api.DockerNetworkState) cobra.CompletionFunc {
	list := func(cl *client.Client, ctx context.Context) ([]api.DockerNetwork, error) {
		all, err := cl.ListDocker(ctx, "")
		return slices.DeleteFunc(all, func(n api.DockerNetwork) bool {
			return n.State != state || slices.Contains([]string{"bridge", "host", "none"}, n.Name)
		}), err
	}
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return complete(a, cmd, list, func(n api.DockerNetwork) string { return n.Name })
	}
}
