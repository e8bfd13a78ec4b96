package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
)

// traceTimeout covers a node that does not answer, and the search for the path MTU.
const traceTimeout = 45 * time.Second

func (a *app) traceCommand() *cobra.Command {
	var spec api.TraceSpec
	cmd := &cobra.Command{
		Use: "trace FROM TO[:PORT]", Short: "Trace a path hop by hop and find where it breaks", Args: cobra.ExactArgs(2),
		Long: "Inspects every hop in both directions: interfaces, bridge, filters, routes and neighbours,\n" +
			"on both nodes. STATE is OK, BROKEN (drops packets), WARN (may drop some packets) or UNKNOWN\n" +
			"(could not be inspected). If a hop is broken, the command prints the first one with a fix,\n" +
			"and exits with code 5. A terminal gets a summary; -o wide or a pipe gets every hop.\n\n" +
			"FROM and TO are IP addresses, NAMESPACE/CONTAINER, or names. Names are matched in this order:\n" +
			"container ID, node name, container name, DNS name (db, db.default), client name, ID prefix.\n" +
			"TO may be outside the cluster. So may FROM, if TO is a container: the trace then shows\n" +
			"whether the network accepts that source (--allow-from). From a container, one hop is\n" +
			"the way to its DNS server.\n\n" +
			"A compose service is found even if it does not run, and a service of FROM's project comes before\n" +
			"other containers. The trace names a crashed, restarting, unhealthy, stopped or stray service.\n\n" +
			"If FROM is a container, the trace also resolves the name TO as that container does. If the\n" +
			"answer leads elsewhere, the trace follows the answer, and says why it differs.\n\n" +
			"TO:PORT also opens a TCP connection from FROM to that port, and reports it as open, refused or\n" +
			"dropped. After a node's name or address, PORT[/udp] is a forwarded port of that node. For\n" +
			"a laptop or a phone, and after NODE.node, PORT is a port of the machine itself.\n\n" +
			"The trace sends an ARP request for the next hop. Between containers of two nodes, it also opens\n" +
			"a TCP connection between temporary endpoints there. It leaves nothing behind. --probe also sends\n" +
			"ICMP echo requests from FROM, first small ones and then the largest that fit the path, and a\n" +
			"DNS query. If the requests are lost, the trace uses interface counters to find where.",
		Example: "  stellar trace web db\n" +
			"  stellar trace proxy app:8080\n" +
			"  stellar trace -6 web db\n" +
			"  stellar trace laptop web\n" +
			"  stellar trace 203.0.113.9 server:2222\n" +
			"  stellar trace web 1.1.1.1 --probe",
	}
	cmd.Flags().BoolVar(&spec.Probe, "probe", false, "also send ICMP echo requests and measure the path MTU")
	cmd.Flags().BoolVarP(&spec.IPv6, "ipv6", "6", false, "use the IPv6 addresses of names; an IPv6 address implies it")
	return a.call(cmd, traceTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		spec.From, spec.To = args[0], args[1]
		done := a.noteIfSlow("waiting for the nodes and their probes")
		t, err := cl.Trace(ctx, spec)
		done()
		if err != nil {
			return err
		}
		if a.output == formatTable && isTerminal(stdout) {
			return summarizeTrace(stdout, spec, t)
		}
		if err := printTrace(a, stdout, t); err != nil {
			return err
		}
		return traceOutcome(t)
	})
}

var hopList = listing[api.TraceHop]{
	name: func(h api.TraceHop) string { return h.What },
	columns: []column[api.TraceHop]{
		{head: "HOP", cell: func(h api.TraceHop) string { return strconv.Itoa(h.Hop) }},
		{head: "WAY", wide: true, cell: func(h api.TraceHop) string { return h.Direction }},
		{head: "NODE", cell: func(h api.TraceHop) string { return h.Node }},
		{head: "WHAT", cell: func(h api.TraceHop) string { return h.What + " " + subjectCell(h.Subject) }},
		{head: "STATE", cell: func(h api.TraceHop) string { return string(h.State) }},
		{head: "DETAIL", cell: func(h api.TraceHop) string { return h.Detail }},
		{head: "CODE", wide: true, cell: func(h api.TraceHop) string { return h.Code }},
		{head: "FIX", wide: true, cell: func(h api.TraceHop) string { return h.Mend }},
	},
}

// subjectCell shortens the container in NAMESPACE/CONTAINER as other tables do.
func subjectCell(s string) string {
	if ns, id, ok := strings.Cut(s, "/"); ok {
		return ns + "/" + idCell(id)
	}
	return s
}

func printTrace(a *app, w io.Writer, t api.Trace) error {
	if a.output == formatJSON {
		return a.printResultJSON(w, "Trace", t)
	}
	if a.output == formatName {
		if t.Cause != nil {
			_, err := fmt.Fprintln(w, printable(t.Cause.Code))
			return err
		}
		return nil
	}
	if err := hopList.print(a, w, t.Hops); err != nil {
		return err
	}
	var lines []string
	if t.Cause != nil {
		lines = append(lines, causeText("Cause", *t.Cause)...)
	}
	for _, c := range t.Further {
		lines = append(lines, causeText("Also", c)...)
	}
	if !a.noHeaders {
		lines = append(lines, verdict(t))
	}
	if len(lines) > 0 {
		fmt.Fprintln(w)
	}
	for _, l := range lines {
		if _, err := fmt.Fprintln(w, printable(l)); err != nil {
			return err
		}
	}
	return nil
}

// verdict is the last line of a trace.
func verdict(t api.Trace) string {
	switch {
	case t.Cause != nil:
		return fmt.Sprintf("BROKEN: at hop %d of %d, on node %s", t.Cause.Hop, len(t.Hops), t.Cause.Node)
	case t.Unjudged != "":
		return "UNKNOWN: no hop is broken, but not all could be checked"
	}
	return fmt.Sprintf("OK: none of the %d hops there and back is broken", len(t.Hops))
}

func causeText(head string, c api.TraceCause) []string {
	out := []string{fmt.Sprintf("%s: %s on node %s, %s: %s", head, c.Code, c.Node, c.Subject, c.Message)}
	if c.Mend != "" {
		out = append(out, "  Type: "+c.Mend)
	}
	if caveat := cause.Caveat(c.Caveat).Line(); caveat != "" {
		out = append(out, caveat)
	}
	return out
}

// fixWithNode returns the cause's fix, beginning with the node on which to type it.
func fixWithNode(c api.TraceCause) string { return cause.OnNode(c.Node, c.Mend) }

// traceOutcome is the command's own verdict.
func traceOutcome(t api.Trace) error {
	switch {
	case t.Cause != nil:
		e := api.Errorf(api.CodeUnhealthy, "broken at hop %d: %s: %s", t.Cause.Hop, t.Cause.Code, t.Cause.Message)
		if t.Cause.Mend != "" {
			e = e.WithHint(withCaveat(fixWithNode(*t.Cause), t.Cause.Caveat))
		}
		return e
	case t.Unjudged != "":
		return api.Errorf(api.CodeUnhealthy, "no broken hop found, but not all hops could be checked: %s", t.Unjudged)
	}
	return nil
}
