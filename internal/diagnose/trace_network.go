package diagnose

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// networkOf returns the network that an address belongs to.
func (p *parts) networkOf(a netip.Addr) (n ipam.Network, ok bool) {
	p.View(func(s *ipam.State) {
		key, inside := s.SubnetOf(a)
		if inside {
			n, ok = s.Network(key.Network)
		}
	})
	return n, ok
}

// attached fills in how the container on this node is attached, and what its network has to do
// with the way: containers of the first network are on the bridge, if there is one, those of
// others have routes of their own.
func (b *Backend) attached(p *parts, f *trace.Facts) {
	bridged := func(e api.TraceEnd) bool {
		return p.Subnet.Mode == ipam.ModeBridge && (e.Kind != api.TraceContainer || p.Subnet.Prefix.Contains(e.Address) && !p.isClient(e.Address))
	}
	own := f.Local
	if own.Kind != api.TraceContainer && f.SameNode {
		own = f.Remote
	}
	f.Routed = !bridged(own)
	f.Switched = !f.Routed && f.SameNode && f.Remote.Kind == api.TraceContainer && f.Local.Kind == api.TraceContainer && bridged(f.Remote)
	if f.SameNode && f.Routed && f.Remote.Kind == api.TraceContainer && bridged(f.Remote) {
		f.RemoteBridge = f.BridgeName
	}
	if f.Routed {
		f.Gateway = netsetup.RoutedGateway
	}
	p.View(func(s *ipam.State) {
		if key, ok := s.SubnetOf(own.Address); ok && own.Kind == api.TraceContainer {
			f.Subnet = key.Prefix
			if f.Answering && f.Remote.Kind == api.TraceOutside && f.Remote.Address.Is4() {
				f.Ingress = ingressOf(key.Network, s.AllowFrom(key.Network), f.Remote.Address, networks.IsMemberSource(s, b.id.ID, f.Remote.Address))
			}
		}
		f.Wall = wallOf(networks.PlanOf(s, b.id.ID), f)
	})
	if n, ok := p.networkOf(f.Remote.Address); ok && !f.Network.Contains(f.Remote.Address) {
		prefixes := n.Prefixes()
		f.Network = prefixes[slices.IndexFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(f.Remote.Address) })]
	}
}

// wallOf judges what a container of this node opens. What answers passes with it.
func wallOf(plan networks.Plan, f *trace.Facts) (w trace.Wall) {
	if len(plan.Networks) < 2 || f.Answering || f.Local.Kind != api.TraceContainer || f.Remote.Kind == api.TraceHost && f.SameNode {
		return w
	}
	to := f.Remote.Address
	if f.Remote.Kind == api.TraceHost || to.Is6() {
		to = netip.Addr{} // every address of a node is outside the networks
	}
	v, err := plan.Wall(f.Local.Address, to, f.Port)
	if err != nil || v.Reason == netsetup.SameNetwork || v.Reason == netsetup.WayOut {
		return w
	}
	w.Rule = v.String()
	switch v.Reason {
	case netsetup.NotGranted:
		w.Fix.Text = grantFix(v.From, v.To, f.Port)
	case netsetup.NoWayOut:
		w.Fix.Text = egressFix(v.From)
	}
	return w
}

// ingressOf evaluates a connection from a source that is no container or node. Its fix allows
// that one address.
func ingressOf(network string, allowed ipam.AllowFrom, source netip.Addr, member bool) trace.Wall {
	switch {
	case member:
		return trace.Wall{Rule: fmt.Sprintf("%s belongs to a member of the cluster", source)}
	case allowed.Contains(source):
		return trace.Wall{Rule: fmt.Sprintf("network %s accepts %s (--allow-from %s)", network, source, allowed)}
	}
	wider := source.String()
	if allowed != ipam.AllowNone {
		wider = string(allowed) + "," + wider
	}
	return trace.Wall{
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
