package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
)

type statusCmd struct {
	app   *app
	brief bool
	wait  bool
	watch bool
}

func (a *app) statusCommand() *cobra.Command {
	c := &statusCmd{app: a}
	cmd := &cobra.Command{
		Use: "status", Short: "Show the health of this node", Args: cobra.NoArgs,
		Long: "Shows the agent's health checks. Exit code 5 if a check is ERR.\n\n" +
			"--wait waits until the node can attach containers, and a running Docker has the networks\n" +
			"that were created with --docker. After a join, it waits up to 10s for the paths between nodes.\n\n" +
			"--watch runs until you interrupt it. On a terminal it redraws the status. Otherwise it\n" +
			"prints one line per check, and another whenever a check changes; with -o json, the whole\n" +
			"status each time.",
		Example: "  stellar status\n" +
			"  stellar status --wait --brief",
	}
	cmd.Flags().BoolVar(&c.brief, "brief", false, "print one line: the worst state and the checks that are not OK")
	cmd.Flags().BoolVar(&c.wait, "wait", false, "wait until the node is ready (default timeout 60s)")
	cmd.Flags().BoolVar(&c.watch, "watch", false, "keep updating until interrupted")
	cmd.MarkFlagsMutuallyExclusive("wait", "watch")
	return a.callAt(stageSocket, cmd, noTimeout, c.run) // run knows what it is to be
}

var checkColumns = []column[api.Check]{
	{head: "CHECK", cell: func(c api.Check) string { return c.Name }},
	{head: "STATE", cell: func(c api.Check) string { return string(c.State) }},
	{head: "REASON", cell: func(c api.Check) string { return c.Reason }},
}

func (c *statusCmd) run(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
	if c.watch {
		w := statusWatch{cmd: c, out: stdout, screen: isTerminal(stdout), pause: watchPause, now: time.Now}
		return w.run(ctx, cl.Status)
	}
	if c.app.timeout == 0 {
		limit := callTimeout
		if c.wait {
			limit = waitTimeout
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	var r api.StatusReport
	var waited, err error
	if c.wait {
		done := c.app.noteIfSlow("waiting for the node")
		r, waited = c.awaitSettled(ctx, cl)
		done()
		if r.Node == "" {
			return waited // never heard of the agent
		}
	} else if r, err = cl.Status(ctx); err != nil {
		return err
	}
	if err := c.print(stdout, r); err != nil {
		return err
	}
	if waited != nil {
		return waited
	}
	if r.Worst() == api.Err {
		return api.Errorf(api.CodeUnhealthy, "not healthy: %s", notOK(r, api.Err))
	}
	return nil
}

// awaitSettled waits until the node is ready, and then until the temporary warnings of a recent join have ended. A
// timeout during the second wait is no error. It returns the last report.
func (c *statusCmd) awaitSettled(ctx context.Context, cl *client.Client) (report api.StatusReport, err error) {
	isReady := false
	err = c.app.poll(ctx, "the node is not ready", func(ctx context.Context) error {
		err := readyNow(cl, &report)(ctx)
		if ctx.Err() == nil {
			isReady = err == nil
		}
		if recent, ok := report.Check(cause.CheckRecentJoin); ok && err == nil {
			return notYet{recent.Reason}
		}
		return err
	})
	if isReady && api.CodeOf(err) == api.CodeTimeout {
		return report, nil
	}
	return report, err
}

func (c *statusCmd) print(w io.Writer, r api.StatusReport) error {
	if c.brief && c.app.output != formatJSON {
		line := string(r.Worst())
		if rest := notOK(r, api.Warn, api.Err); rest != "" {
			line += " " + rest
		}
		_, err := fmt.Fprintln(w, printable(line))
		return err
	}
	if c.app.output == formatJSON {
		r.Checks = nonNil(r.Checks)
		return printJSON(w, "Status", r)
	}
	if c.app.output != formatName && !c.app.noHeaders {
		err := printObject(c.app, w, "", nil, "", []field{{"Node", r.Node}, {"Cluster", r.Cluster}})
		if err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	l := listing[api.Check]{columns: checkColumns, name: func(c api.Check) string { return c.Name }}
	return l.print(c.app, w, r.Checks)
}

// notOK names the checks that are in one of the states, with their reasons.
func notOK(r api.StatusReport, states ...api.CheckState) string {
	var out []string
	for _, c := range r.Checks {
		if slices.Contains(states, c.State) {
			out = append(out, strings.TrimSuffix(c.Name+": "+c.Reason, ": "))
		}
	}
	return strings.Join(out, "; ")
}
