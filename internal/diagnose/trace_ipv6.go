package diagnose

import (
	"cmp"
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// useIPv6 replaces the source and destination addresses with their IPv6 equivalents. A node's IPv6 address is derived
// from the node's address in its own subnet.
func (w *tracing) useIPv6() (err error) {
	prefix := w.p.prefix()
	w.p.View(func(s *ipam.State) {
		for _, end := range []*traceEnd{&w.from, &w.to} {
			if end.Kind == api.TraceHost && (end.byName || end.Address.Is4()) {
				end.Address = reach.SubnetAddress(s, end.nodeID)
			}
			end.Address = cmp.Or(prefix.Addr(end.Address), end.Address)
			if !end.Address.IsValid() {
				err = errNoSubnet("node " + end.Node)
			}
		}
	})
	return err
}

// unmapped converts a cluster IPv6 address in end back to IPv4, because the cluster's state and the agent look up
// endpoints by IPv4 address.
func unmapped(prefix ula.Prefix, end api.TraceEnd) api.TraceEnd {
	if v4, ok := prefix.IPv4(end.Address); ok {
		end.Address = v4
	}
	return end
}

// explainMissingIPv6 explains why the local end of a trace has no IPv6 address. That end is this host or one of its
// containers. The result is zero if there is no problem.
//
// end.Address must still be the IPv4 address, because it is used to look up the container.
func (p *parts) explainMissingIPv6(prefix ula.Prefix, end api.TraceEnd) cause.Finding {
	if !prefix.IsValid() {
		return cause.Finding{Code: cause.IPv6Host, Message: "this node has not learned that IPv6 is on", Mend: "stellar status shows whether it has a leader"}
	}
	if problem := hostProblem(p.Net.IPv6(), prefix); problem.Code != "" {
		return problem
	}
	if e, ok := p.endpointAt(end.Address); ok && end.Kind == api.TraceContainer {
		return endpointProblem(e)
	}
	return cause.Finding{}
}

// traceIPv6 converts facts that were prepared for IPv4 addresses into the facts of an IPv6 trace.
func (b *Backend) traceIPv6(ctx context.Context, p *parts, prefix ula.Prefix, f *trace.Facts) {
	if f.PeerSubnet.IsValid() {
		f.Tunnel, _ = p.pathTo(ctx, f.Remote.Node, b.id.Name)
		if f.Tunnel.Device == "" { // IPv6 always uses the tunnel, so ignore problems of a direct IPv4 path.
			f.Tunnel = trace.Tunnel{Device: p.Routes.Wants().Tunnel.Device}
		}
		for _, peer := range b.ipv6Peers(p) {
			if peer.Name == f.Remote.Node && peer.Problem.Code != "" {
				f.Tunnel.Problem = cmp.Or(f.Tunnel.Problem, peer.Problem)
			}
		}
	}
	if f.Answering && f.Remote.Kind == api.TraceOutside {
		f.Ingress = trace.Policy{
			Rule: "IPv6 clients outside the cluster reach a container only at published ports",
			Fix:  cause.Fix{Text: "publish the port with the label stellar.io/publish, and connect to the host's address"},
		}
	}
	f.UseIPv6(prefix, netsetup.IPv6Gateway)
}
