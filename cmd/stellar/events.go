package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

type eventsCmd struct {
	app      *app
	follow   bool
	since    string
	tail     int
	types    []string
	subject  string
	nodes    []string
	allNodes bool
}

func (a *app) eventsCommand() *cobra.Command {
	c := &eventsCmd{app: a}
	cmd := &cobra.Command{
		Use: "events", Short: "Show recent events, or follow new ones", Args: cobra.NoArgs,
		Long: fmt.Sprintf("Lists events, oldest first. Each agent keeps its last %d events in memory until it\n"+
			"stops. With -f and -o json, prints one object per line.\n\n"+
			"Each node reports the others with the types node-joined, node-removed, node-lost and\n"+
			"node-returned. A node is lost once its agent has not answered for about 15 seconds.\n"+
			"The types service-down and service-up report a service without a ready replica.\n\n"+
			"An event must match all filters. Two types are always shown: %s (the reader was\n"+
			"too slow and missed events) and %s (a node did not answer).", api.EventHistory, api.EventLost, api.EventUnreachable),
		Example: "  stellar events --since 10m\n" +
			"  stellar events -f --all-nodes --type reject",
	}
	f := cmd.Flags()
	f.BoolVarP(&c.follow, "follow", "f", false, "stream new events until interrupted")
	f.StringVar(&c.since, "since", "", "show events since a time (RFC 3339) or for a duration (10m)")
	f.IntVar(&c.tail, "tail", -1, "number of recent events to show (default all)")
	f.StringSliceVar(&c.types, "type", nil, "show only events of this type (attached, detach, reject, repair, leader, vote, …); may be repeated")
	f.StringVar(&c.subject, "subject", "", "show only events about this subject: NAMESPACE/ID, an ID, or a pattern with * and ?")
	f.StringSliceVar(&c.nodes, "node", nil, "show the events of the named node; may be repeated (default: this node)")
	f.BoolVar(&c.allNodes, "all-nodes", false, "show the events of all nodes")
	cmd.MarkFlagsMutuallyExclusive("node", "all-nodes")
	f.Lookup("tail").DefValue = "0"                             // pflag prints no default for the zero value
	_ = cmd.RegisterFlagCompletionFunc("node", a.completeNodes) // fails only for a flag that is not there
	return a.call(cmd, noTimeout, c.run)
}

// query reads the flags.
func (c *eventsCmd) query(now time.Time) (api.EventQuery, error) {
	q := api.EventQuery{Follow: c.follow, Types: c.types, Subject: c.subject, Nodes: c.nodes, AllNodes: c.allNodes}
	var err error
	if q.Since, err = parseSince(now, c.since); err != nil {
		return q, err
	}
	switch {
	case c.tail < -1:
		return q, api.Errorf(api.CodeInvalid, "invalid --tail %d: must not be negative", c.tail)
	case c.tail == 0:
		q.Tail = -1
	case c.tail > 0:
		q.Tail = c.tail
	}
	return q, q.Validate()
}

func (c *eventsCmd) run(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
	query, err := c.query(time.Now())
	if err != nil {
		return err
	}
	if !c.follow && c.app.timeout == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	if tabular := c.app.output == formatTable || c.app.output == formatWide; tabular && !c.app.noHeaders {
		if err := eventLine(stdout, "TIME", "TYPE", "NODE", "SUBJECT", "MESSAGE"); err != nil {
			return err
		}
	}
	if !c.follow && c.app.output == formatJSON {
		items := []api.Event{}
		err := cl.Events(ctx, query, func(e api.Event) error {
			items = append(items, e)
			return nil
		})
		if err != nil {
			return err
		}
		return listing[api.Event]{kind: "EventList"}.print(c.app, stdout, items)
	}
	err = cl.Events(ctx, query, func(e api.Event) error { return c.print(stdout, e) })
	if c.follow && errors.Is(err, context.Canceled) {
		return nil // being interrupted is how following ends
	}
	return err
}

// print writes one event at once: a follower must not wait for the next one.
func (c *eventsCmd) print(w io.Writer, e api.Event) error {
	switch c.app.output {
	case formatJSON:
		return printJSONLine(w, "Event", e)
	case formatName:
		_, err := fmt.Fprintln(w, printable(e.Subject))
		return err
	}
	return eventLine(w, timeCell(e.Time), e.Type, e.Node, e.Subject, e.Message)
}

// eventLine has fixed columns, since lines are written as they come.
func eventLine(w io.Writer, when, typ, node, subject, message string) error {
	cell := func(s string) string { return orNone(printable(s)) }
	_, err := fmt.Fprintf(w, "%-25s   %-13s   %-12s   %-24s   %s\n", cell(when), cell(typ), cell(node), cell(subject), cell(message))
	return err
}

func parseSince(now time.Time, s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return time.Time{}, api.Errorf(api.CodeInvalid, "--since %q is neither a time like 2026-01-02T15:04:05Z nor an age like 10m", s)
	}
	return t, nil
}
