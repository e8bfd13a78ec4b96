package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/publish"
)

func (a *app) endpointCommand() *cobra.Command {
	return group("endpoint", "Manage the network interfaces of containers",
		"An endpoint is one container's interface and address in one network. `stellar ps` is the\nsame as `stellar endpoint ls`.",
		a.endpointLsCommand("ls", "endpoint ls"), a.endpointInspectCommand(), a.endpointAttachCommand(), a.endpointDetachCommand(),
		a.endpointRepairCommand())
}

// psCommand is `endpoint ls` by the name that fingers know.
func (a *app) psCommand() *cobra.Command {
	c := a.endpointLsCommand("ps", "ps")
	c.Short = "List containers and their addresses"
	c.Example = "  stellar ps\n  stellar ps --all-nodes -o wide"
	return c
}

// endpointList is how endpoints are listed at the given time, with ids in full or
// as people know them.
func endpointList(now time.Time, full bool) listing[api.Endpoint] {
	id := idCell
	if full {
		id = func(s string) string { return s }
	}
	return listing[api.Endpoint]{
		kind: "EndpointList",
		name: func(e api.Endpoint) string { return e.Ref().String() },
		columns: []column[api.Endpoint]{
			{head: "CONTAINER", cell: func(e api.Endpoint) string { return id(e.Container) }},
			{head: "NETWORK", cell: func(e api.Endpoint) string { return e.Network }},
			{head: "IP", cell: func(e api.Endpoint) string { return addrCell(e.Address) }},
			{head: "NODE", cell: func(e api.Endpoint) string { return e.Node }},
			{head: "STATE", cell: func(e api.Endpoint) string { return e.State }},
			{head: "AGE", cell: func(e api.Endpoint) string { return ageCell(now, e.Since) }},
			{head: "NAMESPACE", wide: true, cell: func(e api.Endpoint) string { return e.Namespace }},
			{head: "MAC", wide: true, cell: func(e api.Endpoint) string { return e.MAC }},
			{head: "IFNAME", wide: true, cell: func(e api.Endpoint) string { return e.Ifname }},
			{head: "HOST-IF", wide: true, cell: func(e api.Endpoint) string { return e.HostIfname }},
			{head: "READY", wide: true, cell: func(e api.Endpoint) string { return e.Ready }},
			{head: "SOURCE", wide: true, cell: func(e api.Endpoint) string { return e.Source }},
			{head: "REASON", wide: true, cell: func(e api.Endpoint) string { return e.Reason }},
			// Last: scripts know the others by their places.
			{head: "NAME", cell: func(e api.Endpoint) string { return e.Name }},
			{head: "DNS", wide: true, cell: func(e api.Endpoint) string { return e.DNSName }},
			{head: "PORTS", wide: true, cell: func(e api.Endpoint) string { return portsCell(e.Ports) }},
			{head: "IPV6", optional: true, cell: func(e api.Endpoint) string { return addrCell(e.IPv6Address) }},
			{head: "IPV6-REASON", optional: true, wide: true, cell: func(e api.Endpoint) string { return e.IPv6Reason }},
			{head: "DOCKER-IP", wide: true, optional: true, cell: func(e api.Endpoint) string { return addrCell(e.DockerAddress) }},
		},
	}
}

// namesFirst is the list for a person. A container without a name goes by its id.
func namesFirst(l listing[api.Endpoint]) listing[api.Endpoint] {
	name := column[api.Endpoint]{head: "NAME", cell: displayName}
	l.columns = slices.DeleteFunc(l.columns, func(c column[api.Endpoint]) bool { return c.head == name.head })
	l.columns = slices.Insert(l.columns, 0, name)
	return l
}

// displayName returns the container's name, or its ID if it has no name.
func displayName(e api.Endpoint) string { return cmp.Or(e.Name, idCell(e.Container)) }

// sortByName sorts endpoints by displayName and node. A container's endpoints keep their order.
func sortByName(items []api.Endpoint) {
	slices.SortStableFunc(items, func(a, b api.Endpoint) int {
		return cmp.Or(cmp.Compare(displayName(a), displayName(b)), cmp.Compare(a.Node, b.Node))
	})
}

// portsCell lists the published ports, and marks the private and the host-only ports. It does not call an unmarked port
// public, because a NAT or a provider's firewall may be in front of the node.
func portsCell(ports []api.PublishedPort) string {
	var list []string
	for _, p := range ports {
		list = append(list, strings.TrimSuffix(p.String(), " ("+publish.Anyone+")"))
	}
	return strings.Join(list, ", ")
}

type endpointLs struct {
	app       *app
	command   string // "ps" or "endpoint ls"
	namespace string
	allNodes  bool
}

func (a *app) endpointLsCommand(name, command string) *cobra.Command {
	c := &endpointLs{app: a, command: command}
	cmd := &cobra.Command{Use: name, Aliases: aliases(name), Short: "List endpoints", Args: cobra.NoArgs}
	cmd.Long = "A stopped Docker container is not listed, nor is a container in an ignored namespace.\n" +
		"With -o wide, READY is late if a program may have started before its network was up. On a\n" +
		"slow machine, raise the key hold.deadline; to rule that out, use stellar-runc."
	cmd.Example = "  stellar endpoint ls\n  stellar endpoint ls --all-nodes -o wide"
	cmd.Flags().StringVarP(&c.namespace, "namespace", "n", "", "list only this containerd namespace")
	cmd.Flags().BoolVarP(&c.allNodes, "all-nodes", "A", false, "list the containers of all nodes")
	return a.call(cmd, callTimeout, c.run)
}

// aliases lets `list` stand for every `ls`.
func aliases(name string) []string {
	if name == "ls" {
		return []string{"list"}
	}
	return nil
}

func (c *endpointLs) run(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
	items, silent, err := c.list(ctx, cl)
	if err != nil {
		return err
	}
	list := endpointList(time.Now(), c.app.output == formatWide)
	isTable := c.app.output == formatTable || c.app.output == formatWide
	if isTable && isTerminal(stdout) {
		list = namesFirst(endpointList(time.Now(), false))
		sortByName(items)
	}
	if err := list.print(c.app, stdout, items); err != nil {
		return err
	}
	if len(silent) > 0 {
		var nodes []string
		for _, n := range silent {
			nodes = append(nodes, n.Node+" ("+n.Error+")")
		}
		return api.Errorf(api.CodeUnreachable, "cannot list the containers of %s", strings.Join(nodes, "; ")).
			WithHint("`stellar node ls` shows which nodes answer")
	}
	listsThisMachine := !c.allNodes && c.namespace == ""
	if isTable && listsThisMachine && len(items) == 0 {
		c.noteContainersElsewhere(ctx, cl, stderr)
	}
	if c.app.output != formatTable {
		return nil
	}
	var unwell int
	for _, e := range items {
		if e.State == api.StateRejected || e.State == api.StateRetrying {
			unwell++
		}
	}
	if unwell > 0 {
		fmt.Fprintf(stderr, "containers without a network: %d; `stellar %s -o wide` shows why\n", unwell, c.command)
	}
	return nil
}

// noteContainersElsewhere explains an empty list, if other machines have containers.
func (c *endpointLs) noteContainersElsewhere(ctx context.Context, cl *client.Client, stderr io.Writer) {
	nodes, _ := cl.Nodes(ctx) // A missing note must not fail the command.
	var others []string
	for _, n := range nodes {
		isOtherMember := !n.Self && n.Status != api.NodeRemoved
		if isOtherMember && n.Endpoints > 0 {
			others = append(others, n.Name)
		}
	}
	if len(others) == 0 {
		return
	}
	subject := others[0] + " has"
	if len(others) > 1 {
		subject = fmt.Sprintf("%d other machines have", len(others))
	}
	listAll := c.app.renderHint("`stellar ps --all-nodes`")
	fmt.Fprintf(stderr, "note: no container of this machine is in the cluster, but %s some; %s lists them\n", printable(subject), listAll)
}

func (c *endpointLs) list(ctx context.Context, cl *client.Client) (items []api.Endpoint, silent []api.SilentNode, err error) {
	if c.allNodes {
		return cl.AllEndpoints(ctx, c.namespace)
	}
	items, err = cl.Endpoints(ctx, c.namespace)
	return items, nil, err
}

// refFlags reads CONTAINER or NAMESPACE/CONTAINER together with -n.
type refFlags struct{ namespace string }

func (r *refFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&r.namespace, "namespace", "n", "", "containerd namespace, if the container's name is ambiguous")
}

func (r *refFlags) ref(arg string) api.EndpointRef {
	ref := api.ParseEndpointRef(arg)
	if ref.Namespace == "" {
		ref.Namespace = r.namespace
	}
	return ref
}

// meaningOfContainer is what every command says that takes one.
const meaningOfContainer = "CONTAINER is a container's ID, name or ID prefix. If several containerd\n" +
	"namespaces match, use NAMESPACE/CONTAINER."

// endpointsOf returns the endpoints that ref names: without a network or an interface, all of the
// container's.
func endpointsOf(ctx context.Context, cl *client.Client, ref api.EndpointRef) ([]api.EndpointDetail, error) {
	first, err := cl.Endpoint(ctx, ref)
	if err != nil {
		return nil, err
	}
	all := []api.EndpointDetail{first}
	if ref.Network != "" || ref.Ifname != "" {
		return all, nil
	}
	listed, err := cl.Endpoints(ctx, first.Namespace)
	if err != nil {
		return nil, err
	}
	for _, e := range listed {
		if e.Container != first.Container || e.Ifname == first.Ifname || e.Network == first.Network {
			continue
		}
		switch d, err := cl.Endpoint(ctx, e.Ref()); {
		case err == nil:
			all = append(all, d)
		case api.CodeOf(err) != api.CodeNotFound: // else it was detached meanwhile
			return nil, err
		}
	}
	return all, nil
}

func (a *app) endpointInspectCommand() *cobra.Command {
	var refs refFlags
	var network string
	cmd := &cobra.Command{
		Use: "inspect CONTAINER", Short: "Show the details of a container's endpoints", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeEndpoints,
		Long: meaningOfContainer + "\n\nIn JSON, the field otherEndpoints lists the endpoints after the first.",
		Example: "  stellar endpoint inspect web\n" +
			"  stellar endpoint inspect web --network staging -o json",
	}
	refs.add(cmd)
	cmd.Flags().StringVar(&network, "network", "", "show only the endpoint in this network")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		ref := refs.ref(args[0])
		ref.Network = network
		all, err := endpointsOf(ctx, cl, ref)
		if err != nil {
			return err
		}
		return a.printEndpoints(stdout, all)
	})
}

// printEndpoints prints the endpoints of one container: in JSON as one object, else as blocks.
func (a *app) printEndpoints(w io.Writer, all []api.EndpointDetail) error {
	object := struct {
		api.EndpointDetail
		Others []api.EndpointDetail `json:"otherEndpoints,omitempty"`
	}{all[0], all[1:]}
	err := printObject(a, w, "Endpoint", object, all[0].Ref().String(), endpointFields(all[0]))
	if a.output == formatJSON || a.output == formatName {
		return err
	}
	for _, d := range all[1:] {
		_, blankErr := fmt.Fprintln(w)
		err = errors.Join(err, blankErr, printObject(a, w, "Endpoint", d, "", endpointFields(d)))
	}
	return err
}

func endpointFields(d api.EndpointDetail) []field {
	fields := []field{
		{"Container", d.Container}, {"Name", d.Name}, {"Namespace", d.Namespace}, {"State", d.State}, {"Reason", d.Reason},
		{"Since", timeCell(d.Since)}, {"Network", d.Network}, {"Address", addrCell(d.Address)},
		{"Subnet", prefixCell(d.Subnet)}, {"Gateway", addrCell(d.Gateway)}, {"Default route", yesNo(d.DefaultRoute)},
		{"Static", yesNo(d.Static)}, {"Lease", d.LeaseState}, {"Provisional", yesNo(d.Provisional)},
		{"MAC", d.MAC}, {"MTU", numberCell(uint64(d.MTU))}, {"Ifname", d.Ifname}, {"Host interface", d.HostIfname},
		{"Hostname", d.Hostname}, {"Ports", portsCell(d.Ports)}, {"Node", d.Node}, {"Ready", d.Ready}, {"Strict", yesNo(d.Strict)}, {"Source", d.Source},
		{"Created", timeCell(d.Created)}, {"PID", numberCell(uint64(d.PID))}, {"Network namespace", numberCell(d.NetNS)},
	}
	fields = withField(fields, "IPv6 address", addrCell(d.IPv6Address))
	fields = withField(fields, "No IPv6", d.IPv6Reason)
	fields = withField(fields, "Docker address", addrCell(d.DockerAddress))
	if d.ResolvConfReason != "" {
		fields = append(fields, field{"resolv.conf", d.ResolvConf + ": " + d.ResolvConfReason})
	} else if d.ResolvConf != "" {
		fields = append(fields, field{"resolv.conf", d.ResolvConf})
	}
	for _, p := range d.Phases {
		fields = append(fields, field{"Phase " + p.Name, p.Duration.String()})
	}
	for _, w := range d.Warnings {
		fields = append(fields, field{"Warning", w})
	}
	return fields
}

type endpointRepair struct {
	app *app
	refFlags
	all bool
}

func (a *app) endpointRepairCommand() *cobra.Command {
	c := &endpointRepair{app: a}
	cmd := &cobra.Command{
		Use: "repair CONTAINER… | --all", Short: "Check endpoints now and repair them", ValidArgsFunction: a.completeEndpoints,
		Long: meaningOfContainer,
		Example: "  stellar endpoint repair web\n" +
			"  stellar endpoint repair --all",
		Args: func(_ *cobra.Command, args []string) error {
			if (len(args) > 0) == c.all {
				return errors.New("give at least one container, or --all")
			}
			return nil
		},
	}
	c.add(cmd)
	cmd.Flags().BoolVar(&c.all, "all", false, "repair all endpoints on this node (with -n: in that namespace)")
	return a.call(cmd, waitTimeout, c.run)
}

var repairList = listing[api.Repair]{
	kind: "RepairList",
	name: func(r api.Repair) string { return r.Endpoint.Ref().String() },
	columns: []column[api.Repair]{
		{head: "CONTAINER", cell: func(r api.Repair) string { return idCell(r.Endpoint.Container) }},
		{head: "STATE", cell: func(r api.Repair) string { return r.Endpoint.State }},
		{head: "REPAIRED", cell: func(r api.Repair) string { return strings.Join(r.Repaired, ", ") }},
	},
}

// run goes on past a container that fails, prints what was done for the others
// and returns what failed.
func (c *endpointRepair) run(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
	refs, err := c.targets(ctx, cl, args)
	if err != nil {
		return err
	}
	done, err := callEach(ctx, refs, cl.RepairEndpoint)
	for i := range done {
		done[i].Repaired = nonNil(done[i].Repaired)
	}
	return errors.Join(err, repairList.print(c.app, stdout, done))
}

func (c *endpointRepair) targets(ctx context.Context, cl *client.Client, args []string) ([]api.EndpointRef, error) {
	var refs []api.EndpointRef
	for _, arg := range args {
		refs = append(refs, c.ref(arg))
	}
	if !c.all {
		return refs, nil
	}
	items, err := cl.Endpoints(ctx, c.namespace)
	for i, e := range items {
		if i == 0 || e.Ref().String() != items[i-1].Ref().String() { // a repair covers all of a container's
			refs = append(refs, e.Ref())
		}
	}
	return refs, err
}

// completeEndpoints offers the containers of this node to the shell.
func (a *app) completeEndpoints(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	list := func(cl *client.Client, ctx context.Context) ([]api.Endpoint, error) { return cl.Endpoints(ctx, "") }
	return complete(a, cmd, list, func(e api.Endpoint) string { return cmp.Or(e.Name, e.Container) })
}
