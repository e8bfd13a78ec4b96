package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/project"
)

func (a *app) serviceForgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "forget PROJECT", Short: "Remove a deleted compose project from this machine",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeProjects,
		Long: "Deletes this machine's record of the project's services, and removes the project's networks from\n" +
			"this machine unless something else uses them. It needs no compose file, and fails while the\n" +
			"project has containers here. Volumes, files and other machines stay as they are.",
		Example: "  stellar service forget shop",
	}
	return a.call(cmd, time.Minute, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		done := a.noteIfSlow("waiting for the cluster")
		err := compose.Forget(ctx, a.engineEnv(), cl, args[0])
		done()
		if err != nil {
			return err
		}
		return printObject(a, stdout, "Project", struct {
			Name string `json:"name"`
		}{args[0]}, args[0], []field{{"Forgotten", args[0]}})
	})
}

// noteAbsentProjects suggests `service forget` for each project that has no container on one of its nodes.
func (a *app) noteAbsentProjects(stderr io.Writer, items []api.ServiceInstance) {
	type placement struct{ project, node string }
	needsNoNote := map[placement]bool{}
	for _, s := range items {
		if s.State != api.ServiceAbsent {
			needsNoNote[placement{s.Project, s.Node}] = true
		}
	}
	for _, s := range items {
		if key := (placement{s.Project, s.Node}); !needsNoNote[key] {
			needsNoNote[key] = true
			fmt.Fprintln(stderr, printable(fmt.Sprintf("note: project %s has no container on %s; %s there", s.Project, s.Node, a.renderHint(compose.ForgetHint(s.Project)))))
		}
	}
}

// noteEmptyNetworks suggests `service forget` for each empty Docker network that the agent keeps for a compose project.
func (a *app) noteEmptyNetworks(ctx context.Context, cl *client.Client, list []api.DockerNetwork) {
	if a.output == formatJSON || a.output == formatName {
		return
	}
	// Both calls fail on a node without a cluster, which has no projects either.
	networks, _, _ := cl.Networks(ctx)
	placements, _ := cl.Placements(ctx)
	for _, d := range list {
		n, _ := compose.NetworkNamed(networks, d.Network)
		own := project.Local(n.Project, placements)
		isEmpty := len(d.Containers)+len(d.Stopped) == 0
		if isEmpty && len(own.Services) > 0 && len(own.Running) == 0 {
			fmt.Fprintln(a.stderr, printable(fmt.Sprintf("note: the agent keeps the empty network %s for project %s; %s", d.Name, n.Project, a.renderHint(compose.ForgetHint(n.Project)))))
		}
	}
}
