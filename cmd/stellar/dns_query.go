package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

type dnsQuery struct {
	app       *app
	network   string
	container string
	asker     zone.Asker // the container that --container selects
}

func (a *app) dnsQueryCommand() *cobra.Command {
	c := &dnsQuery{app: a}
	cmd := &cobra.Command{
		Use: "query NAME|ADDRESS [TYPE]", Short: "Resolve a name as a container on this node would", Args: cobra.RangeArgs(1, 2),
		Long: "TYPE is a record type such as A, AAAA, SRV, CNAME or TXT. The default is A for a name and\n" +
			"PTR for an address. Exit code 4 if the name does not exist or has no record of that type.",
		Example: "  stellar dns query db\n" +
			"  stellar dns query db --network staging\n" +
			"  stellar dns query db AAAA\n" +
			"  stellar dns query 10.64.0.2",
	}
	cmd.Flags().StringVar(&c.network, "network", ipam.DefaultNetwork, "query as a container in this network")
	cmd.Flags().StringVar(&c.container, "container", "", "query as this local container, with its networks, links and compose project")
	cmd.MarkFlagsMutuallyExclusive("network", "container")
	return a.attach(cmd, callTimeout, c.run)
}

func (c *dnsQuery) run(ctx context.Context, args []string, stdout, _ io.Writer) error {
	question, err := questionOf(args)
	if err != nil {
		return err
	}
	c.app.askReplicaState(ctx)
	cl, err := c.app.names()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := c.findAsker(ctx, cl); err != nil {
		return err
	}
	reply, err := c.search(ctx, cl, question)
	if err != nil {
		return err
	}
	if len(reply.Answer) == 0 && question.Question[0].Qtype == dns.TypeA {
		if err := c.explainWithheld(ctx, cl, args[0], reply.Rcode); err != nil {
			return err
		}
	}
	if reply.Rcode == dns.RcodeNameError {
		if err := c.explainMissing(ctx, cl, args[0]); err != nil {
			return err
		}
	}
	if err := replyError(args[0], reply); err != nil {
		return err
	}
	var items []dnsAnswer
	for _, rr := range reply.Answer {
		h := rr.Header()
		items = append(items, dnsAnswer{
			Name: strings.TrimSuffix(h.Name, "."), Type: dns.TypeToString[h.Rrtype], Value: strings.TrimSuffix(strings.TrimPrefix(rr.String(), h.String()), "."),
		})
	}
	return answerList.print(c.app, stdout, items)
}

// search asks for the name in each search domain, until the name exists.
func (c *dnsQuery) search(ctx context.Context, cl *control.Client, question *dns.Msg) (reply *dns.Msg, err error) {
	typed := question.Question[0].Name
	var domains []string
	switch {
	case dns.IsSubDomain(zone.Domain, typed) || dns.IsSubDomain("arpa.", typed):
		domains = []string{""}
	case strings.Count(typed, ".") == 1 && (zone.Host{Owner: c.asker.Container}).IsDocker():
		domains = zone.Search(c.network)[1:] // Docker's resolver appends no network.
	case strings.Count(typed, ".") == 1:
		// A single-label name such as "web" exists only in the cluster, so it is not sent to the upstream servers.
		domains = zone.Search(c.network)
	case sharesDomainWithOverride(ctx, cl, typed):
		// Ask for the name itself first, as a container does. The override also exists under the cluster's domain, where
		// it would hide the public records of other types and of its parent domains.
		domains = append([]string{""}, zone.Search(c.network)...)
	default:
		domains = append(zone.Search(c.network), "")
	}
	for _, domain := range domains {
		question.Question[0].Name = dns.Fqdn(typed + domain)
		reply, err = c.ask(ctx, cl, question)
		if err != nil || reply.Rcode != dns.RcodeNameError {
			break
		}
	}
	return reply, err
}

// sharesDomainWithOverride reports whether an override has the same top-level domain as the name.
func sharesDomainWithOverride(ctx context.Context, cl *control.Client, name string) bool {
	entries, _ := cl.Entries(ctx) // If the server does not answer, the query reports that.
	return slices.ContainsFunc(entries, func(e zone.Entry) bool {
		return e.Override && e.State != zone.StateNetworkName && strings.EqualFold(zone.LastLabel(e.Name), zone.LastLabel(name))
	})
}

// findAsker looks up the container that --container names. The container's first network determines the search domain.
func (c *dnsQuery) findAsker(ctx context.Context, cl *control.Client) error {
	if c.container == "" {
		return nil
	}
	found, err := cl.Askers(ctx, c.container)
	if err != nil {
		return noDNS(err)
	}
	switch len(found) {
	case 0:
		return api.Errorf(api.CodeNotFound, "no running container %q on this node", c.container).WithHint("`stellar endpoint ls` lists the containers")
	case 1:
		c.asker, c.network = found[0], found[0].Networks[0]
		return nil
	}
	var all []string
	for _, a := range found {
		all = append(all, a.Container+" ("+a.Addr.String()+")")
	}
	return api.Errorf(api.CodeInvalid, "%q is ambiguous, it matches these containers: %s", c.container, strings.Join(all, ", ")).WithHint("give the container's IP address instead")
}

// explainWithheld returns an error if a running container has the name, but the name is ambiguous, is kept by a stopped
// container, or is in another namespace than the client. Otherwise it returns nil.
func (c *dnsQuery) explainWithheld(ctx context.Context, cl *control.Client, typed string, rcode int) (err error) {
	name := strings.TrimSuffix(strings.TrimSuffix(dns.CanonicalName(typed), "."+zone.Domain), ".")
	entries, _ := cl.Entries(ctx) // Without the entries, the caller reports only the empty answer.
	for _, e := range entries {
		listed := strings.TrimSuffix(e.Name+".", "."+zone.Domain)
		if e.Container == "" || listed != name && listed != name+"."+c.network {
			continue
		}
		namespace := cmp.Or(e.Namespace, ipam.DefaultNamespace)
		switch isForeign := c.container != "" && namespace != c.asker.Namespace; {
		case isForeign && rcode != dns.RcodeNameError: // The client's own namespace has the name too.
		case isForeign:
			err = api.Errorf(api.CodeNotFound, "no name %q for container %s: it exists only in the namespace %s", typed, c.container, namespace).
				WithHint(fmt.Sprintf("on a control node, give it to all namespaces: `stellar dns set %s %s`", strings.TrimSuffix(listed, "."+zone.LastLabel(listed)), listed))
		case e.Problem != "":
			return api.Errorf(api.CodeNotFound, "%s", e.Problem).WithHint(e.Fix)
		default:
			return nil
		}
	}
	return err
}

// explainMissing returns a specific error for a name that did not resolve, if the name exists in another network or
// looks misspelt. Otherwise it returns nil.
func (c *dnsQuery) explainMissing(ctx context.Context, cl *control.Client, typed string) error {
	switch other := c.otherNetwork(ctx, cl, typed); {
	case other == "":
		return c.suggestName(ctx, cl, typed)
	case c.container != "":
		return api.Errorf(api.CodeNotFound, "no name %q for container %s, which is in %s", typed, c.container, strings.Join(c.asker.Networks, ", ")).
			WithHint("the name exists in network " + other)
	default:
		return api.Errorf(api.CodeNotFound, "no name %q for containers of network %s", typed, c.network).
			WithHint("the name exists in network " + other + ": add --network " + other)
	}
}

// suggestName looks for a DNS name in the cluster that resembles what the user typed. It returns a not-found error with
// that name as a hint, or nil if no name is similar.
func (c *dnsQuery) suggestName(ctx context.Context, cl *control.Client, typed string) error {
	entries, _ := cl.Entries(ctx) // Without the entries, the caller gives a general hint.
	var names []string
	for _, e := range entries {
		host, _, _ := strings.Cut(e.Name, ".")
		names = append(names, host)
	}
	if hint := input.Suggest(strings.ToLower(typed), names, ""); hint != "" {
		return api.Errorf(api.CodeNotFound, "no name %q", typed).WithHint(hint)
	}
	return nil
}

func (c *dnsQuery) ask(ctx context.Context, cl *control.Client, question *dns.Msg) (*dns.Msg, error) {
	raw, err := question.Pack()
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "invalid DNS name %q: %w", question.Question[0].Name, err)
	}
	if c.container != "" {
		raw, err = cl.QueryAs(ctx, c.asker, raw)
	} else {
		raw, err = cl.Query(ctx, c.network, raw)
	}
	if errors.Is(err, control.ErrNoNetwork) {
		return nil, api.Errorf(api.CodeNotFound, "no network %q", c.network).WithHint("`stellar network ls` lists the networks")
	}
	if err != nil {
		return nil, noDNS(err)
	}
	reply := new(dns.Msg)
	if err := reply.Unpack(raw); err != nil {
		return nil, fmt.Errorf("decode DNS response: %w", err)
	}
	return reply, nil
}

// otherNetwork searches the other networks for a container with the given name or address. It returns that container's
// network, or "" if there is no match.
func (c *dnsQuery) otherNetwork(ctx context.Context, cl *control.Client, typed string) string {
	typed = strings.TrimSuffix(strings.ToLower(typed), ".")
	entries, _ := cl.Entries(ctx) // An error is ignored, because the result is only used for a hint.
	for _, e := range entries {
		short := strings.TrimSuffix(e.Name+".", "."+zone.Domain)
		network := short[strings.LastIndexByte(short, '.')+1:]
		matches := typed == e.Name || typed == e.Value || typed == short || typed+"."+network == short
		if matches && e.Container != "" && network != c.network {
			return network
		}
	}
	return ""
}

// questionOf builds a DNS query from the command's arguments.
func questionOf(args []string) (*dns.Msg, error) {
	name, kind := dns.Fqdn(args[0]), dns.TypeA
	if a, err := netip.ParseAddr(args[0]); err == nil {
		if name, err = dns.ReverseAddr(a.String()); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "%w", err)
		}
		kind = dns.TypePTR
	}
	if len(args) > 1 {
		var ok bool
		kind, ok = dns.StringToType[strings.ToUpper(args[1])]
		if !ok {
			return nil, api.Errorf(api.CodeInvalid, "unknown DNS record type %q: use A, AAAA, SRV, PTR, CNAME, TXT, …", args[1])
		}
	}
	return new(dns.Msg).SetQuestion(name, kind), nil
}

// replyError converts a failed or empty DNS reply into an error for the user. It returns nil if the reply has records.
func replyError(name string, reply *dns.Msg) error {
	switch {
	case reply.Rcode == dns.RcodeNameError:
		return api.Errorf(api.CodeNotFound, "no name %q", name).WithHint("`stellar dns ls` lists the cluster's names")
	case reply.Rcode == dns.RcodeRefused:
		return api.Errorf(api.CodeUnhealthy, "cannot resolve %q: the DNS server does not know the name and has no contact with the agent", name).
			WithHint("check the agent with `stellar status`")
	case reply.Rcode != dns.RcodeSuccess:
		return api.Errorf(api.CodeUnhealthy, "%q: %s", name, dns.RcodeToString[reply.Rcode]).
			WithHint("queries for names outside the cluster go to the servers in this machine's /etc/resolv.conf")
	case isEmptyOverride(reply):
		return api.Errorf(api.CodeNotFound, "a record overrides %q, and gives this client no %s record", name, dns.TypeToString[reply.Question[0].Qtype]).
			WithHint("`stellar dns ls` shows the record's target, which must be running in a network that the client reaches")
	case len(reply.Answer) == 0 && reply.Question[0].Qtype == dns.TypeAAAA && reply.Authoritative:
		return api.Errorf(api.CodeNotFound, "%q exists, but has no AAAA", name).
			WithHint("a container needs the label stellar.io/aaaa=true and an IPv6 address; `stellar endpoint inspect NAME` shows whether it has one")
	case len(reply.Answer) == 0:
		return api.Errorf(api.CodeNotFound, "%q exists, but has no %s record", name, dns.TypeToString[reply.Question[0].Qtype]).
			WithHint("`stellar dns ls` says whether its containers are ready")
	}
	return nil
}

// isEmptyOverride reports whether the zone itself has answered a public name, without a record.
func isEmptyOverride(reply *dns.Msg) bool {
	isFromZone := len(reply.Ns) > 0 && reply.Ns[0].Header().Name == zone.Domain
	name := reply.Question[0].Name
	isPublic := zone.MayBePublic(name) && zone.LastLabel(name) != "arpa"
	return isFromZone && isPublic && len(reply.Answer) == 0
}
