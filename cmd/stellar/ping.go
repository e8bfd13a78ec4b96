package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/linux/ping"
)

type pingCmd struct {
	app     *app
	request api.PingRequest
	stats   pingStats
}

func (a *app) pingCommand() *cobra.Command {
	c := &pingCmd{app: a}
	cmd := &cobra.Command{
		Use: "ping TARGET", Short: "Ping a container, node or IP address", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completePlaces,
		Long: "Sends ICMP echo requests from this node, or with --from from a container or another node,\n" +
			"until you interrupt it or --count is reached. The agents send the packets, so the command\n" +
			"needs no raw-socket privilege.\n\n" +
			"TARGET is an IP address, NAMESPACE/CONTAINER, or a name. Names are matched in this order:\n" +
			"container ID, node name, container name, DNS name (db, db.default), ID prefix.\n\n" +
			"Exit code 0 if there was a reply, 1 otherwise. With -o json, prints one object per line:\n" +
			"a PingStart, a PingReply for each request, and PingStatistics.",
		Example: "  stellar ping db\n" +
			"  stellar ping -6 db\n" +
			"  stellar ping db --from web -c 3",
	}
	f := cmd.Flags()
	f.StringVar(&c.request.From, "from", "", "container or node to send from (default: this node)")
	f.IntVarP(&c.request.Count, "count", "c", 0, "number of requests to send (default: until interrupted)")
	f.DurationVarP(&c.request.Interval, "interval", "i", time.Second, "time between requests")
	f.DurationVarP(&c.request.Wait, "wait", "W", time.Second, "time to wait for each reply")
	f.IntVarP(&c.request.Size, "size", "s", 56, "payload size in bytes; the headers add 28, with IPv6 48")
	f.BoolVarP(&c.request.IPv6, "ipv6", "6", false, "use the IPv6 address of a name; an IPv6 address implies it")
	_ = cmd.RegisterFlagCompletionFunc("from", func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.completePlaces(cmd, nil, prefix)
	}) // fails only for a flag that is not there
	return a.call(cmd, noTimeout, c.run)
}

// completePlaces offers the endpoints of this node and the nodes.
func (a *app) completePlaces(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	endpoints, _ := a.completeEndpoints(cmd, args, prefix)
	nodes, directive := a.completeNodes(cmd, args, prefix)
	return append(endpoints, nodes...), directive
}

func (c *pingCmd) run(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
	c.request.Target = args[0]
	if err := c.request.Validate(); err != nil {
		return err
	}
	begun := time.Now()
	err := cl.Ping(ctx, c.request, func(m api.PingMessage) error { return c.show(stdout, m) })
	// Being interrupted, and --timeout, are how an endless ping ends.
	if err != nil && (c.stats.start == nil || ctx.Err() == nil && !errors.Is(err, context.Canceled)) {
		return err
	}
	if c.stats.start == nil {
		return api.Errorf(api.CodeInternal, "the agent ended the ping without a result")
	}
	if err := c.summary(stdout, time.Since(begun)); err != nil {
		return err
	}
	if c.stats.received == 0 {
		s := c.stats.start
		return api.Errorf(api.CodeInternal, "no reply from %s", s.Target).
			WithHint(fmt.Sprintf("`stellar trace %s %s` finds where the packets are lost", cmp.Or(c.request.From, s.Node), s.Address))
	}
	return nil
}

// pingStats are kept while the replies come.
type pingStats struct {
	start          *api.PingStart
	sent, received int
	min, max, sum  time.Duration
}

func (s *pingStats) add(r api.PingReply) {
	s.sent++
	if r.Problem != "" {
		return
	}
	rtt := time.Duration(r.RTT)
	if s.received == 0 || rtt < s.min {
		s.min = rtt
	}
	s.max = max(s.max, rtt)
	s.sum += rtt
	s.received++
}

// loss is in percent.
func (s *pingStats) loss() float64 {
	if s.sent == 0 {
		return 0
	}
	return 100 * float64(s.sent-s.received) / float64(s.sent)
}

func (s *pingStats) avg() time.Duration { return s.sum / time.Duration(max(1, s.received)) }

// show writes one message as it comes.
func (c *pingCmd) show(w io.Writer, m api.PingMessage) error {
	if m.Start != nil {
		c.stats.start = m.Start
	}
	if m.Reply != nil {
		c.stats.add(*m.Reply)
	}
	var err error
	switch r := m.Reply; {
	case c.app.output == formatJSON && m.Start != nil:
		return printJSONLine(w, "PingStart", m.Start)
	case c.app.output == formatJSON && r != nil:
		return printJSONLine(w, "PingReply", r)
	case c.app.output == formatName:
		if r != nil && r.Problem == "" {
			_, err = fmt.Fprintln(w, r.From)
		}
	case m.Start != nil && !c.app.noHeaders:
		_, err = fmt.Fprintln(w, printable(pingHead(*m.Start, c.request.Size)))
	case r != nil:
		_, err = fmt.Fprintln(w, printable(pingLine(*r, c.stats.start)))
	}
	return err
}

func pingHead(s api.PingStart, size int) string {
	target := s.Address.String()
	if s.Target != target {
		target = s.Target + " (" + target + ")"
	}
	from := "node " + s.Node
	if s.From != "" {
		from = s.From + " on " + from
	}
	return fmt.Sprintf("PING %s from %s: %d(%d) bytes of data.", target, from, size, size+ping.OverheadTo(s.Address))
}

func pingLine(r api.PingReply, s *api.PingStart) string {
	switch {
	case r.Problem == "":
		return fmt.Sprintf("%d bytes from %s: icmp_seq=%d ttl=%d time=%s ms", r.Bytes, r.From, r.Seq, r.TTL, milliseconds(time.Duration(r.RTT)))
	case r.From.IsValid():
		return fmt.Sprintf("From %s: icmp_seq=%d %s", r.From, r.Seq, r.Problem)
	}
	target := "the target"
	if s != nil {
		target = s.Address.String()
	}
	return fmt.Sprintf("To %s: icmp_seq=%d %s", target, r.Seq, r.Problem)
}

// milliseconds writes three digits that count, as ping(8) does.
func milliseconds(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	switch {
	case ms < 1:
		return fmt.Sprintf("%.3f", ms)
	case ms < 10:
		return fmt.Sprintf("%.2f", ms)
	case ms < 100:
		return fmt.Sprintf("%.1f", ms)
	}
	return fmt.Sprintf("%.0f", ms)
}

// pingSummary is the last line of -o json.
type pingSummary struct {
	Target      string     `json:"target"`
	Transmitted int        `json:"transmitted"`
	Received    int        `json:"received"`
	LossPercent float64    `json:"lossPercent"`
	Time        api.Millis `json:"timeMs"`
	Min         api.Millis `json:"minMs"`
	Avg         api.Millis `json:"avgMs"`
	Max         api.Millis `json:"maxMs"`
}

// summary writes what ping(8) writes at its end.
func (c *pingCmd) summary(w io.Writer, took time.Duration) error {
	s := &c.stats
	if c.app.output == formatJSON {
		return printJSONLine(w, "PingStatistics", pingSummary{
			Target: s.start.Target, Transmitted: s.sent, Received: s.received, LossPercent: s.loss(),
			Time: api.Millis(took), Min: api.Millis(s.min), Avg: api.Millis(s.avg()), Max: api.Millis(s.max),
		})
	}
	if c.app.output == formatName {
		return nil
	}
	_, err := fmt.Fprintf(w, "\n--- %s ping statistics ---\n%d packets transmitted, %d received, %.4g%% packet loss, time %dms\n",
		printable(s.start.Target), s.sent, s.received, s.loss(), took.Milliseconds())
	if err == nil && s.received > 0 {
		_, err = fmt.Fprintf(w, "rtt min/avg/max = %s/%s/%s ms\n", milliseconds(s.min), milliseconds(s.avg()), milliseconds(s.max))
	}
	return err
}
