package diagnose

import (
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
	client, err := api.ParseAddress(from)
	if err != nil {
		at, err := b.directory(ctx, p).source(from)
		if err != nil {
			return api.Trace{}, err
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
	return trace.Port(client, all[i]), nil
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
