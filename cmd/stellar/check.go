package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/diagnose"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/docker"
)

const (
	checkReportKind = "CheckReport"
	// agentPatience is how long a check waits for a sign of life of the agent before it
	// goes on without.
	agentPatience = 3 * time.Second
)

var findingList = listing[api.CheckFinding]{
	kind: checkReportKind,
	name: func(f api.CheckFinding) string { return f.Code },
	columns: []column[api.CheckFinding]{
		{head: "SEVERITY", cell: func(f api.CheckFinding) string { return f.Severity }},
		{head: "CODE", cell: func(f api.CheckFinding) string { return f.Code }},
		{head: "NODE", cell: func(f api.CheckFinding) string { return f.Node }},
		{head: "SUBJECT", cell: func(f api.CheckFinding) string { return f.Subject }},
		{head: "MESSAGE", wide: true, cell: func(f api.CheckFinding) string { return f.Message }},
		{head: "FIX", wide: true, cell: func(f api.CheckFinding) string { return f.Mend }},
		{head: "CAVEAT", wide: true, optional: true, cell: func(f api.CheckFinding) string { return cause.Caveat(f.Caveat).Text() }},
	},
}

type checkCmd struct {
	app *app
	agentFlags
	allNodes bool
}

func (a *app) checkCommand() *cobra.Command {
	c := &checkCmd{app: a}
	cmd := &cobra.Command{
		Use: "check", Short: "Diagnose this host and suggest fixes", Args: cobra.NoArgs,
		Long: "Inspects the kernel, links, routes, policy rules, firewalls, neighbours, clocks, ports,\n" +
			"containerd and the data directory. Then it does what a container does: from temporary\n" +
			"addresses in the default network and in one named network, it queries Stellar's DNS server and\n" +
			"reaches the other nodes' temporary addresses by ping and TCP. A probe that cannot be sent is a\n" +
			"problem, too. It contacts nothing else but the host's resolvers.\n\n" +
			"Prints each problem with its evidence and a fix, root causes first. Waits up to 6 seconds\n" +
			"for a change in progress. Leaves nothing behind. Exit code 5 if there is a problem, and\n" +
			"also while this machine is in no cluster.\n\n" +
			"It reads compose files only on the machine where you type it, also with --all-nodes. -o wide\n" +
			"lists everything that was not checked.\n\n" +
			"If the agent is down, the command runs the checks itself, without probes. In that case run it\n" +
			"as root, with the same flags as the agent.",
		Example: "  stellar check\n" +
			"  stellar check --all-nodes",
	}
	cmd.Flags().BoolVarP(&c.allNodes, "all-nodes", "A", false, "check every node of the cluster")
	c.add(cmd, "data-dir", "containerd-address", "run-dir", "listen", "metrics-listen")
	return a.callAt(stageNone, cmd, waitTimeout, c.run)
}

func (c *checkCmd) run(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
	c.app.progress().Set("checking")
	r, err := c.check(ctx, cl)
	c.app.progress().Clear()
	if err != nil {
		return err
	}
	if err := c.print(stdout, r); err != nil {
		return err
	}
	for _, note := range c.shownNotes(r) {
		fmt.Fprintln(stderr, printable("not checked: "+note))
	}
	for _, advice := range r.Advice {
		fmt.Fprintln(stderr, printableFix("note: "+advice))
	}
	var silent []string
	for _, n := range r.Nodes {
		if n.Error != "" {
			silent = append(silent, n.Node+" ("+n.Error+")")
		}
	}
	switch {
	case len(r.Items) > 0 && len(silent) > 0:
		return api.Errorf(api.CodeUnhealthy, "%s; not checked: %s", plural.Count(len(r.Items), "finding"), strings.Join(silent, ", "))
	case len(r.Items) > 0:
		return api.Errorf(api.CodeUnhealthy, "%s", plural.Count(len(r.Items), "finding"))
	case len(silent) > 0:
		return api.Errorf(api.CodeUnhealthy, "not checked: %s", strings.Join(silent, ", "))
	}
	return nil
}

// shownNotes returns the notes to print. The default output names the check's standing limits only beside findings.
func (c *checkCmd) shownNotes(r api.CheckReport) []string {
	if c.app.output != formatTable || len(r.Items) > 0 {
		return r.Notes
	}
	return slices.DeleteFunc(slices.Clone(r.Notes), func(note string) bool { return slices.Contains(r.Limits, note) })
}

// checkWithAgent returns the agent's report, and adds the findings that need the compose files.
func (c *checkCmd) checkWithAgent(ctx context.Context, cl *client.Client) (api.CheckReport, error) {
	program := engine.Find()[engine.Docker]
	// These calls run docker, or may wait for a silent node, so they run concurrently.
	var unconnected docker.Unconnected
	var projects docker.ProjectChecks
	var projectsErr error
	var finding sync.WaitGroup
	finding.Go(func() { unconnected = docker.FindUnconnected(ctx, cl, program) })
	finding.Go(func() { projects, projectsErr = docker.CheckProjects(ctx, cl, program) })
	report, err := cl.CheckHost(ctx, c.allNodes)
	finding.Wait()
	if err != nil {
		return report, err
	}
	if projectsErr != nil { // CheckHost has waited for an agent that was starting.
		projects, _ = docker.CheckProjects(ctx, cl, program) // An agent without a cluster has no projects.
	}
	projects.AddTo(&report)
	docker.AdviseProfiles(ctx, cl, program, &report)
	unconnected.AddTo(&report)
	return report, nil
}

// check asks the agent, and looks for itself where none answers.
func (c *checkCmd) check(ctx context.Context, cl *client.Client) (api.CheckReport, error) {
	alive, cancel := context.WithTimeout(ctx, agentPatience)
	if started, err := c.app.connect(alive, stageSocket); err == nil { // one that hangs in its start is a finding
		started.Close()
	}
	_, why := cl.Version(alive)
	cancel()
	if why == nil {
		return c.checkWithAgent(ctx, cl)
	}
	if code := api.CodeOf(why); code != api.CodeUnreachable && code != api.CodeTimeout || ctx.Err() != nil {
		return api.CheckReport{}, why
	}
	if os.Geteuid() != 0 {
		return api.CheckReport{}, api.Errorf(api.CodeUnreachable, "%w", why).WithHint("run it as root to check the host without the agent" + c.app.repeatAsRoot())
	}
	cfg, err := c.resolve(c.app)
	if err != nil {
		return api.CheckReport{}, err
	}
	if e, ok := errors.AsType[*api.Error](why); ok && e.Code == api.CodeTimeout {
		why = fmt.Errorf("no answer within %s", agentPatience)
	}
	c.app.progress().Println(printable(fmt.Sprintf("the agent does not answer (%v): checking the host without it", why)))
	return diagnose.CheckOffline(ctx, cfg, why)
}

func (c *checkCmd) print(w io.Writer, r api.CheckReport) error {
	r.Items = nonNil(r.Items)
	r.Notes = nonNil(r.Notes)
	switch {
	case c.app.output == formatJSON:
		return printJSON(w, checkReportKind, r)
	case c.app.output != formatTable:
		return findingList.print(c.app, w, r.Items)
	case len(r.Items) == 0:
		verdict := "no findings"
		switch {
		case len(r.Unprobed) > 0:
			verdict += ", but not all probes were sent"
		case len(c.shownNotes(r)) > 0:
			verdict += ", but the check is incomplete"
		}
		_, err := fmt.Fprintln(w, verdict)
		return err
	}
	for i, f := range r.Items {
		if i > 0 {
			fmt.Fprintln(w)
		}
		text := fmt.Sprintf("%s %s on %s: %s", f.Severity, f.Code, f.Node, f.Message)
		if _, err := fmt.Fprintf(w, "%s\n%s\n", printable(text), c.app.fixLines(f)); err != nil {
			return err
		}
	}
	return nil
}

// closedPortWarning says how to open this server's firewall for new nodes; "": it is not known to be closed.
func closedPortWarning(ctx context.Context, cl *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, agentPatience)
	defer cancel()
	found, _ := cl.CheckPorts(ctx) // a missing warning must not fail the command
	if i := slices.IndexFunc(found, func(f api.CheckFinding) bool { return f.Code == cause.PortFiltered }); i >= 0 {
		return withCaveat(fmt.Sprintf("%s; on node %s: %s", found[i].Message, found[i].Node, found[i].Mend), found[i].Caveat)
	}
	return ""
}
