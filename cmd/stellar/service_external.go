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
)

const externalKind = "ExternalService"

func (a *app) serviceAddCommand() *cobra.Command {
	var spec api.ExternalServiceSpec
	cmd := &cobra.Command{
		Use: "add NAME ADDRESS", Short: "Add a LAN device or a program of this machine to a network", Args: cobra.ExactArgs(2),
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: "ADDRESS is the IPv4 address of a device that this machine reaches, or `host` for a program of\n" +
			"this machine. The network's members on all machines then reach the listed ports as NAME, and\n" +
			"no other port. Grants, WireGuard clients and forwarded ports apply as for a container.\n\n" +
			"A device sees this machine's address as its client, and a program of the host sees the\n" +
			"service's address in the network. The program must listen at 0.0.0.0, and the host's firewall\n" +
			"must admit connections from the service's address.\n\n" +
			"Repeating the command replaces the settings, and cuts the connections that they no longer\n" +
			"allow. The command asks first, unless the settings stay the same.",
		Example: "  stellar service add nas 192.168.1.50 --network proxy --port 5001\n" +
			"  stellar service add assistant host --network proxy --port 8123,5683/udp",
	}
	cmd.Flags().StringVar(&spec.Network, "network", "", "network that the service joins (required)")
	cmd.Flags().StringArrayVar(&spec.Ports, "port", nil, "ports that pass, such as 80,8000-8010,5683/udp (required)")
	_ = cmd.RegisterFlagCompletionFunc("network", func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.completeNetworks(cmd, nil, prefix)
	}) // This fails only for an undefined flag.
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		spec.Name, spec.Target, spec.DryRun = args[0], args[1], true
		plan, err := cl.AddExternalService(ctx, spec)
		if err != nil {
			return err
		}
		for _, warning := range plan.Warnings {
			fmt.Fprintf(stderr, "warning: %s\n", printable(warning))
		}
		env := a.engineEnv()
		var actions []string
		if plan.Replaced == nil || externalSettings(*plan.Replaced) != externalSettings(plan.ExternalService) {
			actions = append(actions, printable(additionQuestion(plan)))
		}
		if err := env.ConfirmAll(actions); err != nil {
			return err
		}
		spec.DryRun = false
		done := a.noteIfSlow("waiting for the service's address")
		change, err := cl.AddExternalService(ctx, spec)
		done()
		if err != nil {
			return err
		}
		a.warnOfExternal(stderr, change.ExternalService)
		change.ExternalService = withEmptyLists(change.ExternalService)
		if change.Replaced != nil {
			*change.Replaced = withEmptyLists(*change.Replaced)
		}
		return printObject(a, stdout, externalKind, change, change.Name, additionFields(change))
	})
}

// additionQuestion says what `service add` is about to do, as the rest of a sentence that begins with "Really".
func additionQuestion(plan api.ExternalServiceChange) string {
	question := fmt.Sprintf("open %s of %s to the containers of network %s on all machines", strings.Join(plan.Ports, ","), plan.Target, plan.Network)
	if plan.Replaced != nil {
		question = fmt.Sprintf("change %s from %s to %s", plan.Name, externalSettings(*plan.Replaced), externalSettings(plan.ExternalService))
	}
	if len(plan.ForwardedPorts) > 0 {
		question += ", and lead the visitors of " + forwardedPortsCell(plan.ForwardedPorts) + " to it"
	}
	return question
}

func externalSettings(s api.ExternalService) string {
	return fmt.Sprintf("%s (%s) in network %s", s.Target, strings.Join(s.Ports, ","), s.Network)
}

func additionFields(c api.ExternalServiceChange) []field {
	fields := []field{
		{"Name", c.Name}, {"Node", c.Node}, {"Network", c.Network}, {"Address", addrCell(c.Address)},
		{"Target", c.Target}, {"Ports", strings.Join(c.Ports, ",")}, {"State", string(c.State)},
	}
	if c.Replaced != nil {
		fields = append(fields, field{"Replaced", externalSettings(*c.Replaced)})
	}
	return fields
}

// withEmptyLists replaces nil lists, which JSON would show as null.
func withEmptyLists(s api.ExternalService) api.ExternalService {
	s.Ports, s.ForwardedPorts = nonNil(s.Ports), nonNil(s.ForwardedPorts)
	return s
}

// warnOfExternal prints a warning if a service, or one of its ports, is known not to answer.
func (a *app) warnOfExternal(stderr io.Writer, s api.ExternalService) {
	if s.Reason == "" || s.State == api.ExternalUnknown {
		return
	}
	warning := fmt.Sprintf("warning: external service %s on %s: %s; %s", s.Name, s.Node, s.Reason, a.renderHint("`stellar check` there names the cause"))
	fmt.Fprintln(stderr, printable(warning))
}

func (a *app) serviceRmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm NAME", Aliases: aliases("rm"), Short: "Remove an external service and cut its open connections",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeExternalServices,
		Long: "Undoes `stellar service add`, on the machine where that was typed. The service's forwarded ports\n" +
			"close. A new service of that name gets such a port only by the command that `port ls` prints.",
		Example: "  stellar service rm nas",
	}
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
		s, err := cl.RemoveExternalService(ctx, args[0], true)
		if err != nil {
			return err
		}
		question := "remove the external service " + s.Name
		if len(s.ForwardedPorts) > 0 {
			question += ", and close " + forwardedPortsCell(s.ForwardedPorts)
		}
		if err := a.confirm(printable(question)); err != nil {
			return err
		}
		if s, err = cl.RemoveExternalService(ctx, s.Name, false); err != nil {
			return err
		}
		for _, f := range s.ForwardedPorts {
			remove := fmt.Sprintf("remove it on a control node: `stellar port rm %s --node %s`", f.Listen(), f.Node)
			fmt.Fprintln(stderr, printable(fmt.Sprintf("note: port %s of %s is closed, also for a new service called %s; %s", f.Listen(), f.Node, s.Name, a.renderHint(remove))))
		}
		return printObject(a, stdout, externalKind, withEmptyLists(s), s.Name, []field{{"Removed", s.Name}, {"Network", s.Network}, {"Target", s.Target}})
	})
}

// externalList defines the table of external services that `stellar service ls` prints.
func externalList() listing[api.ExternalService] {
	return listing[api.ExternalService]{
		name: func(s api.ExternalService) string { return s.Name },
		columns: []column[api.ExternalService]{
			{head: "EXTERNAL", cell: func(s api.ExternalService) string { return s.Name }},
			{head: "NODE", cell: func(s api.ExternalService) string { return s.Node }},
			{head: "NETWORK", cell: func(s api.ExternalService) string { return s.Network }},
			{head: "TARGET", cell: func(s api.ExternalService) string { return s.Target }},
			{head: "PORTS", cell: func(s api.ExternalService) string { return strings.Join(s.Ports, ",") }},
			{head: "STATE", cell: func(s api.ExternalService) string { return string(s.State) }},
			{head: "FORWARDED", cell: func(s api.ExternalService) string { return forwardedPortsCell(s.ForwardedPorts) }},
			{head: "ADDRESS", wide: true, cell: func(s api.ExternalService) string { return addrCell(s.Address) }},
			{head: "REASON", wide: true, cell: func(s api.ExternalService) string { return s.Reason }},
		},
	}
}

// completeExternalServices offers the names of this node's external services as the first argument.
func (a *app) completeExternalServices(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	local := func(cl *client.Client, ctx context.Context) ([]api.ExternalService, error) {
		list, err := cl.Services(ctx, "")
		return slices.DeleteFunc(list.External, func(s api.ExternalService) bool { return !s.Local }), err
	}
	return complete(a, cmd, local, externalList().name)
}
