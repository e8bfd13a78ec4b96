package main

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
)

func (a *app) serviceCommand() *cobra.Command {
	return group("service", "List services, and add LAN devices and programs of the host", "",
		a.serviceLsCommand(), a.serviceAddCommand(), a.serviceRmCommand(), a.serviceForgetCommand())
}

func (a *app) serviceLsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls [PROJECT]", Aliases: aliases("ls"), Short: "List services with their replicas, readiness and ports",
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: a.completeProjects,
		Long: "Lists one line for each container of a service, also if the container does not run. A service\n" +
			"without a PROJECT comes from the label stellar.io/service.\n\n" +
			"READINESS is ready, or the reason why not: draining, starting or unhealthy (by the health check),\n" +
			"probe-fails (stellar.io/ready), paused, not-running, finished (exit code 0), no-address, stray,\n" +
			"unreachable (its machine does not answer) or unknown.\n\n" +
			"STATE is created, running, paused, restarting, completed (exit code 0), stopped (by a user),\n" +
			"crashed, absent (no container on its node) or unknown. A failed program's exit code follows\n" +
			"in parentheses. COPY marks a container whose service belongs to another node: a replica\n" +
			"shares the service's clients, and a stray copy gets no clients because its data is separate.\n\n" +
			"Without PROJECT, a second table lists the external services of `stellar service add`. Their\n" +
			"STATE is answering, refusing, silent, detached (nothing reaches the service) or unknown. TCP\n" +
			"ports are probed, in a way that their programs do not see, and UDP ports are not.\n\n" +
			"If a node does not report, its services are unknown and the command warns. The exit code is 0\n" +
			"whatever the services' states are; `stellar check` fails for a service that is broken.\n" +
			"-o name prints each service once, as PROJECT/SERVICE, or as NAME outside a project.\n\n" +
			"A stopped container with the label stellar.io/service counts as down until you delete it. One\n" +
			"that has exited with code 0 counts as finished, unless it has the label stellar.io/ready or\n" +
			"stellar.io/ports; give a database one of them.",
		Example: "  stellar service ls\n  stellar service ls shop -o wide",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		var project string
		if len(args) > 0 {
			project = args[0]
		}
		done := a.noteIfSlow("waiting for the other nodes' reports")
		list, err := cl.Services(ctx, project)
		done()
		if err != nil {
			return err
		}
		if err := a.printServices(stdout, list); err != nil {
			return err
		}
		a.warnOfServices(stderr, list)
		if project != "" && len(list.Items) == 0 {
			a.noteUnknownProject(ctx, cl, project)
		}
		return nil
	})
}

// serviceList defines the table that `stellar service ls` prints. The SINCE column is relative to now.
func serviceList(now time.Time) listing[api.ServiceInstance] {
	return listing[api.ServiceInstance]{
		name: func(s api.ServiceInstance) string { return path.Join(s.Project, s.Service) },
		columns: []column[api.ServiceInstance]{
			{head: "PROJECT", cell: func(s api.ServiceInstance) string { return s.Project }},
			{head: "SERVICE", cell: func(s api.ServiceInstance) string { return s.Service }},
			{head: "NODE", cell: func(s api.ServiceInstance) string { return s.Node }},
			{head: "STATE", cell: serviceStateCell},
			{head: "HEALTH", cell: func(s api.ServiceInstance) string { return string(s.Health) }},
			{head: "COPY", cell: func(s api.ServiceInstance) string { return string(s.Copy) }},
			{head: "PUBLISHED", cell: func(s api.ServiceInstance) string { return portsCell(s.PublishedPorts) }},
			{head: "FORWARDED", cell: func(s api.ServiceInstance) string { return forwardedPortsCell(s.ForwardedPorts) }},
			{head: "READINESS", cell: func(s api.ServiceInstance) string { return string(s.Readiness) }},
			{head: "ADDRESS", cell: func(s api.ServiceInstance) string { return addrCell(s.Address) }},
			{head: "EXPOSED", wide: true, cell: func(s api.ServiceInstance) string { return strings.Join(s.ExposedPorts, ",") }},
			{head: "NAME", wide: true, cell: func(s api.ServiceInstance) string { return s.Name }},
			{head: "CONTAINER", wide: true, cell: func(s api.ServiceInstance) string { return idCell(s.Container) }},
			{head: "NETWORKS", wide: true, cell: func(s api.ServiceInstance) string { return strings.Join(s.Networks, ",") }},
			{head: "SINCE", wide: true, cell: func(s api.ServiceInstance) string { return ageCell(now, s.Since) }},
			{head: "REASON", wide: true, cell: func(s api.ServiceInstance) string { return s.Reason }},
		},
	}
}

// serviceStateCell formats the STATE column. For a failed program it appends the exit code, as in "crashed(3)".
func serviceStateCell(s api.ServiceInstance) string {
	failed := s.State == api.ServiceCrashed || s.State == api.ServiceRestarting
	if failed && s.ExitCode != 0 {
		return fmt.Sprintf("%s(%d)", s.State, s.ExitCode)
	}
	return string(s.State)
}

// forwardedPortsCell formats the FORWARDED column. It prefixes each port with the listening node, as in
// "server:80/tcp".
func forwardedPortsCell(forwarded []api.PortForward) string {
	var ports []string
	for _, f := range forwarded {
		ports = append(ports, f.Node+":"+f.Listen())
	}
	return strings.Join(ports, ", ")
}

func (a *app) printServices(w io.Writer, list api.ServiceList) error {
	table := serviceList(time.Now())
	items := nonNil(list.Items)
	var external []api.ExternalService
	for _, s := range list.External {
		external = append(external, withEmptyLists(s))
	}
	switch a.output {
	case formatJSON:
		return a.printResultJSON(w, "ServiceList", api.ServiceList{Items: items, Silent: list.Silent, External: external})
	case formatName:
		items = slices.CompactFunc(items, func(x, y api.ServiceInstance) bool { return table.name(x) == table.name(y) })
		external = slices.CompactFunc(external, func(x, y api.ExternalService) bool { return x.Name == y.Name })
	}
	if len(external) == 0 {
		return table.print(a, w, items)
	}
	if len(items) > 0 {
		if err := table.print(a, w, items); err != nil {
			return err
		}
		if a.output != formatName {
			fmt.Fprintln(w)
		}
	}
	return externalList().print(a, w, external)
}

// warnOfServices prints a warning for each node that did not report its services. If the output format is a table, it
// also prints each service's problem and the suggested fix.
func (a *app) warnOfServices(stderr io.Writer, list api.ServiceList) {
	for _, n := range list.Silent {
		fmt.Fprintf(stderr, "warning: the services of node %s are unknown: %s\n", printable(n.Node), printable(n.Error))
	}
	if a.output == formatJSON || a.output == formatName {
		return
	}
	a.noteAbsentProjects(stderr, list.Items)
	var problems []api.CheckFinding
	for _, s := range list.Items {
		if s.Problem != nil {
			problems = append(problems, *s.Problem)
		}
	}
	a.printProblems(stderr, problems)
	for _, s := range list.External {
		a.warnOfExternal(stderr, s)
	}
}

// noteUnknownProject tells the user on stderr that no node knows the project, and suggests a similar name. `stellar
// service ls PROJECT` calls it when there are no services to list.
func (a *app) noteUnknownProject(ctx context.Context, cl *client.Client, project string) {
	if a.output == formatJSON || a.output == formatName {
		return
	}
	all, _ := cl.Services(ctx, "") // Without the list, the note has the general hint.
	var known []string
	for _, s := range all.Items {
		if s.Project != "" {
			known = append(known, s.Project)
		}
	}
	hint := input.Suggest(project, known, "`stellar service ls` lists all services")
	fmt.Fprintf(a.stderr, "no node reports a project %q; %s\n", project, printable(a.renderHint(hint)))
}

// completeProjects offers the names of the compose projects as the first argument.
func (a *app) completeProjects(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	instances := func(cl *client.Client, ctx context.Context) ([]api.ServiceInstance, error) {
		list, err := cl.Services(ctx, "")
		return slices.DeleteFunc(list.Items, func(s api.ServiceInstance) bool { return s.Project == "" }), err
	}
	projects, directive := complete(a, cmd, instances, func(s api.ServiceInstance) string { return s.Project })
	return slices.Compact(projects), directive
}
