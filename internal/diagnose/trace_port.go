package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
)

// splitPort reads NODE:PORT[/udp]. No name of a container has a colon, and an IPv6 address has several.
func splitPort(to string) (node, port string, ok bool) {
	node, port, ok = strings.Cut(to, ":")
	return node, port, ok && !strings.Contains(port, ":")
}

// tracePort traces a client's way through a forwarded port. node is a name or an address.
func (b *Backend) tracePort(ctx context.Context, p *parts, from, node, port string) (api.Trace, error) {
	var at place
	client, err := api.ParseAddress(from)
	if err != nil {
		if at, err = b.directory(ctx, p).source(from); err != nil {
			return api.Trace{}, err
		}
		if i := slices.IndexFunc(at.endpoints, func(e place) bool { return !p.Networks.Internal(e.network) }); i >= 0 {
			at = at.endpoints[i]
		}
		client = at.address
	}
	if client.Is6() {
		return api.Trace{}, api.Errorf(api.CodeInvalid, "forwarded ports serve IPv4 clients only")
	}
	all, err := b.node.PortForwards(ctx, api.PortForwardQuery{Probe: true, Client: client})
	if err != nil {
		return api.Trace{}, err
	}
	_, d := p.Forwards.Routes()
	if a, err := netip.ParseAddr(node); err == nil {
		if i := slices.IndexFunc(d.Machines, func(m forwards.Machine) bool { return m.Link == a || m.Public == a }); i >= 0 {
			node = d.Machines[i].Name
		}
	}
	want, err := portadmin.Find(d.Ports, node, port)
	i := slices.IndexFunc(all, func(f api.PortForward) bool { return portadmin.Is(f, want) })
	if err != nil || i < 0 {
		return api.Trace{}, api.Errorf(api.CodeNotFound, "node %.64s does not forward port %.48s", node, port).
			WithHint("`stellar port ls` lists the forwarded ports; for a published port, trace to its container")
	}
	f := all[i]
	f.Problem = cmp.Or(containerProblem(at, p.Networks.Internal(at.network), f), f.Problem)
	return trace.Port(client, f), nil
}

// containerProblem says why a container does not reach a forwarded port that other clients reach; nil: it does.
func containerProblem(from place, internal bool, f api.PortForward) *api.CheckFinding {
	problem := api.CheckFinding{Severity: api.SeverityError, Code: cause.PortForward, Node: f.Node, Subject: from.name}
	switch {
	case internal:
		problem.Message = fmt.Sprintf("%s is only in internal networks, which do not reach the ports of hosts", from.name)
		problem.Mend = "stellar network set " + from.network + " --internal=false"
	case from.name == f.Container && f.Node == f.TargetNode:
		problem.Message = fmt.Sprintf("%s runs on node %s, where it does not reach its own forwarded port", from.name, f.Node)
		problem.Mend = "let it connect to " + f.Destination()
	default:
		return nil
	}
	return &problem
}

// mentionPort adds to a refusal of an outside source that the container has a forwarded port.
func (w *tracing) mentionPort(ctx context.Context, t *api.Trace) {
	if t.Cause == nil || t.Cause.Code != cause.AllowFrom {
		return
	}
	all, _ := w.b.node.PortForwards(ctx, api.PortForwardQuery{}) // none after an error
	if i := slices.IndexFunc(all, func(f api.PortForward) bool { return f.TargetNode == t.To.Node && f.Container == t.To.String() }); i >= 0 {
		f := all[i]
		note := fmt.Sprintf("; for its forwarded port: stellar trace %s %s:%d/%s", t.From.Address, f.Node, f.HostPort, f.Protocol)
		t.Cause.Message += note
		t.Hops[t.Cause.Hop-1].Detail += note
	}
}
