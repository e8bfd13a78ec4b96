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
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
)

// This file has the rules of the hop "allowed sources", which a connection from outside the cluster passes.

// addAllowFrom sets f.Ingress for an IPv4 connection from outside the cluster to a local container.
func (b *Backend) addAllowFrom(p *parts, s api.TraceSideSpec, f *trace.Facts) error {
	source := s.Remote.Address
	isFromOutside := s.Answering && s.Remote.Kind == api.TraceOutside && source.Is4()
	if !isFromOutside || s.Local.Kind != api.TraceContainer {
		return nil
	}
	p.View(func(state *ipam.State) {
		if key, ok := state.SubnetOf(s.Local.Address); ok {
			isMember := networks.IsMemberSource(state, b.id.ID, source)
			f.Ingress = ingressOf(key.Network, state.AllowFrom(key.Network), source, isMember)
		}
	})
	refusal, err := p.guestRefusal(source, s.Local.Address)
	f.Ingress = cmp.Or(refusal, f.Ingress)
	return err
}

// ingressOf evaluates a connection from a source that is no container or node. Its fix allows
// that one address.
func ingressOf(network string, allowed ipam.AllowFrom, source netip.Addr, member bool) trace.Policy {
	switch {
	case member:
		return trace.Policy{Rule: fmt.Sprintf("%s belongs to a member of the cluster", source)}
	case allowed.Contains(source):
		return trace.Policy{Rule: fmt.Sprintf("network %s accepts %s (--allow-from %s)", network, source, allowed)}
	}
	wider := source.String()
	if allowed != ipam.AllowNone {
		wider = string(allowed) + "," + wider
	}
	return trace.Policy{
		Rule: fmt.Sprintf("network %s accepts no connection from %s to a container's address (--allow-from %s); published ports are not affected", network, source, allowed),
		Fix:  admissionFix(network, wider, source),
	}
}

// admissionFix returns the fix that gives a network an allow-list with one more source.
func admissionFix(network, allowList string, source netip.Addr) cause.Fix {
	return cause.Fix{
		Text:   fmt.Sprintf("stellar network set %s --allow-from %s", network, allowList),
		Caveat: cause.Caveat{Effect: fmt.Sprintf("the fix opens every port of the network's containers to %s", source)},
	}
}

// guestRefusal evaluates a connection from an address on one of this node's Docker bridges. The result is zero unless
// the destination's network refuses Docker's other containers.
func (p *parts) guestRefusal(src, dst netip.Addr) (trace.Policy, error) {
	bridge, err := p.Net.BlockedGuest(src, dst)
	if bridge == "" {
		return trace.Policy{}, err
	}
	n, _ := p.networkOf(dst)
	var allowed ipam.AllowFrom
	p.View(func(s *ipam.State) { allowed = s.AllowFrom(n.Name) })
	return guestPolicy(n.Name, allowed, src, bridge), nil
}

// guestPolicy describes a network's refusal of a source on one of Docker's bridges.
func guestPolicy(network string, allowed ipam.AllowFrom, src netip.Addr, bridge string) trace.Policy {
	fix := admissionFix(network, strings.Replace(string(allowed), string(ipam.AllowPrivate), src.String(), 1), src)
	fix.Caveat = fix.Caveat.And(cause.Caveat{Effect: "it closes them to other private addresses"})
	return trace.Policy{
		Rule: fmt.Sprintf("%s is on Docker's bridge %s, and network %s admits other Docker networks only by their addresses, not by `--allow-from private`; "+
			"published ports are not affected", src, bridge, network),
		Fix: fix,
	}
}

// mentionPort suggests another trace command if --allow-from blocks the source.
//
// The failed trace went straight to the container's address. If the container has a forwarded port, the user may have
// meant to connect through that port, which is a different path. mentionPort therefore appends the command that traces
// the port to the failure message.
func (w *tracing) mentionPort(ctx context.Context, t *api.Trace) {
	if t.Cause == nil || t.Cause.Code != cause.AllowFrom {
		return
	}
	all, _ := w.b.node.PortForwards(ctx, api.PortForwardQuery{}) // The list is empty after an error.
	if i := slices.IndexFunc(all, func(f api.PortForward) bool { return f.TargetNode == t.To.Node && f.Container == t.To.String() }); i >= 0 {
		f := all[i]
		note := fmt.Sprintf("; for its forwarded port: stellar trace %s %s:%d/%s", t.From.Address, f.Node, f.HostPort, f.Protocol)
		t.Cause.Message += note
		t.Hops[t.Cause.Hop-1].Detail += note
	}
}
